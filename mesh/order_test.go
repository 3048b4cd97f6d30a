//go:build full

package mesh_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"jetmesh/mesh"
)

// inOrder is the subscription of these tests.
func inOrder(fn mesh.Handler) mesh.Subscription {
	s := orders(fn)
	s.Ordered = true
	s.AckWait = ackWait
	return s
}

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

func TestSettingAndDurableMustAgreeAboutOrder(t *testing.T) {
	t.Parallel()
	e := start(t)
	sub := inOrder(succeed)
	sub.Ordered = false
	e.bind(sub)
	if err := e.runError(inOrder(succeed)); !strings.Contains(err.Error(), "jetmesh subs set orders --ordered") {
		t.Errorf("an ordered process of an unordered subscription: %v", err)
	}
	e = start(t)
	other := mesh.Handle(mesh.RawRoute("orders", "order.paid"), succeed)
	e.handle(inOrder(succeed), other)
	await(t, "the ordered durable of two handlers, one of which leaves it open", func() bool {
		c := e.durable("orders")
		return c != nil && c.Config.Metadata["mesh.ordered"] == "true"
	})
}
