//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

//test:race
func TestViewListsAndSummarizesFailures(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	view := engine.NewView(m)
	if _, fresh := view.Summarize(meshtype.RecordFilter{}); !fresh.Stale || !fresh.AsOf.IsZero() {
		t.Errorf("a view that read nothing says %+v", fresh)
	}
	// Some records before the view runs, some while it does.
	fail := func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "dead" {
			return mesh.Permanent(errors.New("never"))
		}
		return mesh.RetryAfter(time.Hour, errors.New("later"))
	}
	e.handle(orders(fail))
	var events []mesh.Event
	publish := func(n int, aggregate string) {
		for range n {
			ev := e.event("orders")
			ev.AggregateID = aggregate
			e.publish(ev)
			events = append(events, ev)
		}
	}
	publish(3, "alive")
	for _, ev := range events {
		e.awaitOutcome(ev.ID, 1)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); view.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	await(t, "the view to be fresh", func() bool { _, fresh := view.Summarize(meshtype.RecordFilter{}); return !fresh.Stale })
	publish(4, "dead")
	await(t, "a fresh summary", func() bool {
		groups, fresh := view.Summarize(meshtype.RecordFilter{})
		return len(groups) == 1 && groups[0].Total == 7 && !fresh.Stale
	})
	groups, _ := view.Summarize(meshtype.RecordFilter{})
	if g := groups[0]; g.Retryable != 3 || g.Exhausted != 4 || g.Consumer != "orders" || g.Status != meshtype.RecordFailed || g.LastUpdatedAt.IsZero() {
		t.Errorf("got group %+v, want orders failed with 3 retryable, 4 exhausted and an update time", g)
	}
	if groups, _ := view.Summarize(meshtype.RecordFilter{AggregateID: "alive"}); len(groups) != 1 || groups[0].Total != 3 {
		t.Errorf("got groups %+v, want one with a total of 3", groups)
	}
	// Pages, the latest first, each record once.
	seen := map[string]bool{}
	cursor, last := "", ""
	for pages := 0; ; pages++ {
		page, next, _, err := view.List(meshtype.RecordFilter{Consumer: "orders"}, 2, cursor)
		if err != nil || len(page) > 2 || pages > 4 {
			t.Fatalf("page %d = %v, %v; want at most 2 records and at most 4 pages", pages, page, err)
		}
		for _, r := range page {
			if seen[r.EventID] {
				t.Errorf("%s twice", r.EventID)
			}
			seen[r.EventID] = true
			last = r.AggregateID
		}
		cursor = next
		if cursor == "" {
			break
		}
	}
	if len(seen) != 7 || last != "alive" {
		t.Errorf("%d records, the oldest is of %s", len(seen), last)
	}
	for _, c := range []struct {
		limit  int
		cursor string
	}{{0, ""}, {201, ""}, {10, "%%"}, {10, "YWJj"}} {
		if _, _, _, err := view.List(meshtype.RecordFilter{}, c.limit, c.cursor); err == nil {
			t.Errorf("limit %d, cursor %q were accepted", c.limit, c.cursor)
		}
	}
	// A server that is away makes it stale, and it says so.
	m.Conn().Close()
	await(t, "the view to be stale", func() bool { _, fresh := view.Summarize(meshtype.RecordFilter{}); return fresh.Stale })
}

func TestDeadLettersAreListedShownAndDiscarded(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	e.handle(orders(func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("ouch — ü")) }))
	const n = 7
	for i := range n {
		ev := e.event("orders")
		ev.AggregateID = fmt.Sprint(i)
		e.publish(ev)
		e.awaitOutcome(ev.ID, 1)
	}
	var got []meshtype.DeadLetter
	for cursor := ""; ; {
		page, next, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 3, cursor)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, page...)
		cursor = next
		if cursor == "" {
			break
		}
	}
	if len(got) != n {
		t.Fatalf("%d dead letters", len(got))
	}
	for i, d := range got {
		if d.AggregateID != fmt.Sprint(n-1-i) || d.Subscription != "orders" || d.ErrorCode != mesh.CodeError || d.ErrorMessage != "ouch — ü" || d.RetryCount != 1 || len(d.Attempts) != 1 || d.DiedAt.IsZero() {
			t.Errorf("got dead letter %+v, want aggregate %d of orders with one failed attempt and its error", d, n-1-i)
		}
	}
	if page, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{Consumer: "bills"}, 3, ""); err != nil || len(page) != 0 {
		t.Errorf("of another consumer: %v, %v", page, err)
	}
	shown, err := engine.Of(m).DeadLetters.DeadLetter(t.Context(), got[0].Seq)
	if err != nil || len(shown.Payload) == 0 || shown.ID != got[0].ID {
		t.Errorf("got %+v, %v; want event %s with its payload", shown, err, got[0].ID)
	}
	if err := engine.Of(m).DeadLetters.DiscardDeadLetter(t.Context(), got[0].Seq); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Of(m).DeadLetters.DeadLetter(t.Context(), got[0].Seq); !errors.Is(err, meshtype.ErrNoDeadLetter) {
		t.Errorf("after discarding: %v", err)
	}
	if err := engine.Of(m).DeadLetters.DiscardDeadLetter(t.Context(), got[0].Seq); !errors.Is(err, meshtype.ErrNoDeadLetter) {
		t.Errorf("discarded twice: %v", err)
	}
	if page, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{Consumer: "orders", Type: got[1].Type}, 200, ""); err != nil || len(page) != n-1 {
		t.Errorf("%d left, %v", len(page), err)
	}
}

func TestViewTellsARemovedOwnerEndpointFromAQueue(t *testing.T) {
	t.Parallel()
	m := start(t).mesh(mesh.Config{})
	owner := func(name, consumer string) mesh.Subscription {
		return with(mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), nothing), func(s *mesh.Subscription) { s.Name = name })
	}
	if err := engine.Of(m).Place(t.Context(), owner("hook_owner", "orders")); err != nil {
		t.Fatal(err)
	}
	view := engine.NewView(m)
	ended := make(chan struct{})
	go func() { defer close(ended); view.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	await(t, "the view to list the durables", func() bool { return !view.IsQueue("hook_owner") })
	if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), "hook_owner", meshtype.RemoveOptions{Force: true, Forget: true}); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).Place(t.Context(), owner("hook_later", "stock"), owner("mail", "mail")); err != nil {
		t.Fatal(err)
	}
	await(t, "the view to list the durables again", func() bool { return !view.IsQueue("hook_later") })
	if view.IsQueue("hook_owner") || !view.IsQueue("hook_queue") {
		t.Errorf("IsQueue is %t for the removed owner and %t for a queue", view.IsQueue("hook_owner"), view.IsQueue("hook_queue"))
	}
}
