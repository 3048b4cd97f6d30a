//go:build full

package mesh_test

import (
	"context"
	"runtime"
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

// runs notes the starts and ends of handlers by aggregate.
type runs struct {
	mu       sync.Mutex
	running  map[string]int
	overlaps int
	done     map[string][]string // event ids that succeeded
	starts   map[string]int      // by event id
}

func newRuns() *runs {
	return &runs{running: map[string]int{}, done: map[string][]string{}, starts: map[string]int{}}
}

func (r *runs) around(fn mesh.Handler) mesh.Handler {
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		r.mu.Lock()
		r.starts[d.ID]++
		r.running[d.AggregateID]++
		if r.running[d.AggregateID] > 1 {
			r.overlaps++
		}
		r.mu.Unlock()
		err := fn(ctx, d)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running[d.AggregateID]--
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

func (r *runs) started(ev mesh.Event) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.starts[ev.ID]
}

func ids(events []mesh.Event) (list []string) {
	for _, ev := range events {
		list = append(list, ev.ID)
	}
	return list
}

func succeed(context.Context, mesh.Delivery[[]byte]) error { return nil }

func heap() int {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc)
}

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
