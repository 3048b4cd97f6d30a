//go:build full

package notify_test

import (
	"testing"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func TestNotifierObeysMaxRequestBatch(t *testing.T) {
	t.Parallel()
	_, nc := natstest.StartSmallBatches(t)
	m := meshOn(t, nc)
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	start(t, notify.Config{Mesh: m})
	record(t, m, failed("e-1"))
	meshtest.Await(t, "the failure to be read", func() bool {
		c, err := m.JetStream().Consumer(t.Context(), "KV_"+m.Names.FailuresBucket(), mesh.NotifyDurable)
		return err == nil && c.CachedInfo().AckFloor.Consumer > 0
	})
}
