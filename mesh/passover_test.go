package mesh_test

import (
	"fmt"
	"testing"
	"time"

	"jetmesh/internal/engine/taptypes"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

const paid = "order.paid"

// search is a tap with a handler for one type.
func search(eventType string, fn mesh.Handler) mesh.Subscription {
	return mesh.Tap("search", mesh.OnRaw("orders", eventType, fn))
}

func (e *env) publishType(eventType string) (mesh.Event, uint64) {
	ev := e.event("orders")
	ev.Type = eventType
	return ev, e.publish(ev)
}

func (e *env) tapTypes(name string) (types taptypes.Types) {
	e.t.Helper()
	if _, _, err := kv.Open(e.js, e.FloorsBucket()).Load(e.t.Context(), floors.Types.Key(name), &types); err != nil {
		e.t.Fatal(err)
	}
	return types
}

// awaitPostponed waits until the tap has been given a message twice, and has not acked it.
func (e *env) awaitPostponed() {
	e.t.Helper()
	await(e.t, "the event to wait for its handler", func() bool { c := e.tap("search"); return c != nil && c.NumRedelivered > 0 })
}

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

// A process of release 0.2 announces its handlers in the list of processes alone.
func TestTapDoesNotPassOverATypeThatAnotherProcessAnnounces(t *testing.T) {
	t.Parallel()
	e := start(t)
	older := roster.Process{Instance: "older", SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{{Name: "search", Routes: map[string][]string{"orders": {paid}}}}}
	if err := kv.Open(e.js, e.FloorsBucket()).Set(t.Context(), floors.Process.Key("older"), older); err != nil {
		t.Fatal(err)
	}
	_, fn := script()
	e.handle(search(ordered, fn))
	e.publishType(paid)
	e.awaitPostponed()
	if passed := e.tapTypes("search").Passed; len(passed) > 0 {
		t.Errorf("passed over: %+v", passed)
	}
}

func TestTapWithAwaitHandlerFailsUnknownTypes(t *testing.T) {
	t.Parallel()
	e := start(t)
	_, fn := script()
	e.handle(with(search(ordered, fn), func(s *mesh.Subscription) {
		s.AwaitHandler = 1
		s.MaxRetries = mesh.NoRetries
	}))
	e.publishType(paid)
	if code := e.awaitDeadLetter().Header.Get("mesh-error-code"); code != mesh.CodeNoHandler {
		t.Errorf("dead letter with code %s", code)
	}
}

func TestPassedOverTypesFollowARenameAndEndWithTheTap(t *testing.T) {
	t.Parallel()
	e := start(t)
	_, fn := script()
	p := e.handle(search(ordered, fn))
	_, seq := e.publishType(paid)
	e.awaitTap("search", seq)
	p.stop()
	if err := p.RenameSubscription(t.Context(), "search", "index", true); err != nil {
		t.Fatal(err)
	}
	if from, to := e.tapTypes("search"), e.tapTypes("index"); from.Handled != nil || len(to.Passed) != 1 || !to.Handles("orders", ordered) {
		t.Errorf("old name %+v, new name %+v", from, to)
	}
	if err := p.RemoveSubscription(t.Context(), "index", mesh.RemoveOptions{Force: true, Forget: true}); err != nil {
		t.Fatal(err)
	}
	if left := e.tapTypes("index"); left.Handled != nil {
		t.Errorf("left: %+v", left)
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
