//go:build full

package service_test

import (
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestServiceThatStartsWithoutStreamsWaitsForThem(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	m := env.NewMesh()
	for _, stream := range []string{m.Names.EventsStream(), m.Names.OutcomesStream()} {
		if err := m.JetStream().DeleteStream(t.Context(), stream); err != nil {
			t.Fatal(err)
		}
	}
	cfg.Subscriptions = orders(succeed)
	var log logtest.Log
	cfg.Logger = env.Log.Output(&log)
	s := newService(t, cfg)
	env.Run("service", s.Run)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the service to say why it waits", func() bool { return strings.Count(log.String(), "streams do not exist") > 2 })
	if s.Ready() == nil {
		t.Error("the service is ready without its streams")
	}
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), mesh.Topology{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
}
