package mesh_test

import (
	"context"
	"errors"
	"testing"

	"jetmesh/mesh"
)

func TestSweepKeepsDeadLettersThatStillNeedAnOperator(t *testing.T) {
	t.Parallel()
	e := start(t)
	fails := mesh.OnRaw("orders", ordered, func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) })
	p := e.handle(fails)
	ev := e.event("orders")
	ev.Generation = 2
	e.awaitSettled("orders", e.publish(ev))
	sweeper := mesh.DeadSweeper{Mesh: p.Mesh, Owns: func(source string) bool { return source == e.source }}
	for _, c := range []struct {
		name, subscription, source, status string
		generation, left                   int
	}{
		{"settled before it failed again", "orders", e.source, mesh.RecordSkipped, 1, 1},
		{"settled at another subscription", "audit", e.source, mesh.RecordDispatched, 3, 1},
		{"of another outbox", "orders", "other", mesh.RecordDispatched, 3, 1},
		{"replay under way", "orders", e.source, mesh.RecordReplaying, 3, 1},
		{"settled", "orders", e.source, mesh.RecordDispatched, 3, 0},
	} {
		e.putRecord(mesh.Record{EventID: ev.ID, Subscription: c.subscription, Source: c.source, Status: c.status, Generation: c.generation})
		if err := sweeper.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		if depths, err := p.DeadLetterDepths(t.Context()); err != nil || int(depths["orders"]) != c.left {
			t.Fatalf("%s: %v, %v", c.name, depths, err)
		}
	}
}
