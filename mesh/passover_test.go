package mesh_test

import (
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
	return mesh.Tap("search", mesh.Handle(mesh.RawRoute("orders", eventType), fn))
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

// A process that cannot store its types announces its handlers in the list of processes alone.
func TestTapDoesNotPassOverATypeThatAnotherProcessAnnounces(t *testing.T) {
	t.Parallel()
	e := start(t)
	other := roster.Process{Instance: "other", SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{{Name: "search", Routes: map[string][]string{"orders": {paid}}}}}
	if err := kv.Open(e.js, e.FloorsBucket()).Set(t.Context(), floors.Process.Key("other"), other); err != nil {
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
		s.MaxAttempts = 1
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
