//go:build full

package command_test

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga/command"
)

func TestViewKeepsItsCommandsWhileItReloads(t *testing.T) {
	t.Parallel()
	e := start(t)
	var log logtest.Log
	v := command.NewView(e.m, zerolog.New(&log))
	e.run("view", v.Run)
	id := e.enqueue(refund()).ID
	meshtest.Await(t, "the view to show the command", func() bool { return !v.Freshness().Stale && len(all(t, v, command.Filter{}, 50)) == 1 })

	// A work queue refuses the view's consumer, so the reload begins and cannot end.
	js := e.m.JetStream()
	if err := js.DeleteStream(t.Context(), "KV_mesh-commands"); err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "KV_mesh-commands", Subjects: []string{"$KV.mesh-commands.>"}, Retention: jetstream.WorkQueuePolicy}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the reload to begin", func() bool { return log.Has("make a consumer", "workqueue") })
	page, _, fresh, err := v.List(command.Filter{}, 50, "")
	if err != nil || len(page) != 1 || page[0].ID != id || fresh.AsOf.IsZero() {
		t.Errorf("it lists %d commands as of %v: %v", len(page), fresh.AsOf, err)
	}
}
