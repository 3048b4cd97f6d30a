//go:build full

package mesh_test

import (
	"fmt"
	"testing"
	"time"

	"jetmesh/internal/engine/taptypes"
	"jetmesh/mesh"
)

func TestTapPassesOverTypesThatItNeverHandled(t *testing.T) {
	t.Parallel()
	for _, inOrder := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", inOrder), func(t *testing.T) {
			t.Parallel()
			e := start(t)
			for i := range 200 {
				e.publishType(fmt.Sprint("order.other", i%2))
			}
			wanted, last := e.publishType(ordered)
			h, fn := script()
			e.handle(with(search(ordered, fn), func(s *mesh.Subscription) { s.Ordered = inOrder }))
			e.awaitTap("search", last)
			if h.count() != 1 || len(h.of(wanted.ID)) != 1 || len(e.deadLetters()) > 0 {
				t.Errorf("%d calls, %d dead letters", h.count(), len(e.deadLetters()))
			}
			types := e.tapTypes("search")
			for _, msg := range e.messages(e.EventsStream(), 1)[:200] {
				if s := (taptypes.Span{Consumer: "orders", Type: msg.Header.Get("ce-type"), Source: e.source, Since: msg.Time, Until: msg.Time}); !types.Covers(s) {
					t.Fatalf("%+v is not within %+v", s, types.Passed)
				}
			}
		})
	}
}

func TestTapDoesNotPassOverATypeThatItHandledEarlier(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	e.handle(search(ordered, fn))
	_, seq := e.publishType(paid)
	e.awaitTap("search", seq)
	newer := e.handle(search(paid, fn))
	await(t, "the handler to be known", func() bool { types := e.tapTypes("search"); return len(types.Due()) == 1 })
	newer.stop()
	ev, seq := e.publishType(paid)
	e.awaitPostponed()
	e.handle(search(paid, fn))
	e.awaitTap("search", seq)
	if h.count() != 1 || len(h.of(ev.ID)) != 1 {
		t.Errorf("%d calls, %d for the later event", h.count(), len(h.of(ev.ID)))
	}
}

// The start of a redelivery moves the record to the refill's generation, and must not take the earlier success along.
func TestRefilledEventRunsUntilItHasAResultOfItsOwn(t *testing.T) {
	t.Parallel()
	e := start(t)
	ev := e.event("orders")
	e.putRecord(mesh.Record{EventID: ev.ID, Subscription: "search", Status: mesh.RecordDispatched})
	ev.Generation = 1
	later := mesh.Postpone(time.Millisecond, errBoom)
	h, fn := script(later, later, nil)
	e.handle(search(ordered, fn))
	e.awaitTap("search", e.publishReplay("search", ev))
	if h.count() != 3 {
		t.Errorf("%d calls, want 3", h.count())
	}
}
