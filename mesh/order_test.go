//go:build full

package mesh_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/registry"
	"jetmesh/mesh"
)

// runs notes the events that have succeeded, by aggregate.
type runs struct {
	mu   sync.Mutex
	done map[string][]string
}

func newRuns() *runs { return &runs{done: map[string][]string{}} }

func (r *runs) around(fn mesh.Handler) mesh.Handler {
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		err := fn(ctx, d)
		r.mu.Lock()
		defer r.mu.Unlock()
		if err == nil {
			r.done[d.AggregateID] = append(r.done[d.AggregateID], d.ID)
		}
		return err
	}
}

func (r *runs) of(aggregate string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.done[aggregate])
}

func ids(events []mesh.Event) (list []string) {
	for _, ev := range events {
		list = append(list, ev.ID)
	}
	return list
}

func succeed(context.Context, mesh.Delivery[[]byte]) error { return nil }

func TestLatestCodeDecidesTheOrderUnlessAnOperatorHasSetIt(t *testing.T) {
	t.Parallel()
	e := start(t)
	e.asHeads = true
	expect := func(when string, ordered bool) {
		t.Helper()
		if got := registry.OrderOf(e.durable("orders").Config).Ordered; got != ordered {
			t.Fatalf("%s: ordered is %t", when, got)
		}
	}
	deploy := func(unordered bool) *process {
		t.Helper()
		sub := orders(succeed)
		sub.Unordered = unordered
		p := e.handle(mesh.Handle(mesh.RawRoute("orders", "order.paid"), succeed), sub)
		if err := engine.Of(p.Mesh).WaitStarted(t.Context()); err != nil {
			t.Fatal(err)
		}
		return p
	}
	set := func(to mesh.Settings) {
		t.Helper()
		if err := engine.Of(e.mesh(mesh.Config{})).Registry.SetSubscription(t.Context(), "orders", to, 0); err != nil {
			t.Fatal(err)
		}
	}
	old := deploy(true)
	expect("one of two handlers says Unordered", false)
	next := deploy(false)
	expect("a deploy without it", true)
	set(mesh.Settings{AckWait: 20 * time.Second}) // both bind again
	next.stop()
	ev := e.event("orders")
	e.publish(ev)
	e.awaitFinal(ev.ID)
	expect("the old process has bound again", true)
	old.stop()

	set(mesh.Settings{Ordered: new(false)})
	deploy(false).stop()
	expect("a restart after an operator's change", false)
	if err := e.js.DeleteConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders")); err != nil {
		t.Fatal(err)
	}
	deploy(false).stop()
	expect("the durable was made again", false)
	deploy(true).stop()
	deploy(false).stop()
	expect("the code has agreed, and changed again", true)
}
