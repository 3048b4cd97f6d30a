//go:build full

package bulk

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSkipWarnsOnlyOfPublishedEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	topic := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	env.Handle(mesh.Handle(topic.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil }))
	env.Relay(outbox.RelayConfig{})
	var sample skipSample
	expect := func(what string, want int) {
		t.Helper()
		if notes := sample.notes(t.Context(), env.Pool, outbox.DefaultSchema); len(notes) != want {
			t.Errorf("%s: got %q, want %d notes", what, notes, want)
		}
	}
	if _, err := env.Pool.Exec(t.Context(), `select mesh.publish('order.placed', 'order', 'O-1', '{}')`); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 1)
	var copied operator.Selected
	if err := env.Pool.QueryRow(t.Context(), `select seq from mesh.outbox`).Scan(&copied.Seq); err != nil {
		t.Fatal(err)
	}
	expect("no event", 0)
	written, _ := env.Row(env.Write(meshtest.Event("stock"))[0].Row.ID)
	sample.add(operator.Selected{Seq: written.Seq})
	expect("a written event", 0)
	sample.add(copied)
	expect("also a published event", 1)
}
