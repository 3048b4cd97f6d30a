//go:build full

package mesh_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

func named(name string, s mesh.Subscription) mesh.Subscription {
	s.Name = name
	return s
}

// Everything of a subscription goes along with its new name, and the old name is kept out.
func TestRenamedSubscriptionGoesOnUnderItsNewName(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	h, fn := script()
	bad, fails := script(mesh.Permanent(errBoom))
	parked, parks := script(mesh.RetryAfter(time.Hour, errBoom))
	called := func(name string) []mesh.Subscription {
		subs := []mesh.Subscription{mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), fn), mesh.Handle(mesh.RawRoute("orders", "bad"), fails), mesh.Handle(mesh.RawRoute("orders", "parked"), parks)}
		for i := range subs {
			subs[i] = named(name, subs[i])
		}
		return subs
	}
	p := e.handle(called("old")...)
	await(t, "the durable", func() bool { return e.durable("old") != nil })
	typed := func(typ string) mesh.Event {
		ev := e.event("orders")
		ev.Type = typ
		e.publish(ev)
		return ev
	}
	done, dead, waits := e.event("orders"), typed("bad"), typed("parked")
	e.publish(done)
	e.awaitRecord("old", waits.ID, 1)
	e.awaitRecord("old", dead.ID, 1)
	e.awaitDeadLetter()
	await(t, "the event", func() bool { return h.count() == 1 })
	if err := engine.Of(m).Registry.RenameSubscription(t.Context(), "old", "new", false); !errors.Is(err, meshtype.ErrInUse) {
		t.Fatalf("while it is consumed: %v", err)
	}
	p.stop()
	replay := e.event("orders")
	replay.Generation = 1
	e.publishReplay("old", replay)
	rec := meshtype.Record{EventID: replay.ID, Subscription: "old", Consumer: "orders", EventType: ordered, Generation: 1, Status: meshtype.RecordReplaying, RetryCount: 4}
	if err := engine.Of(m).Ledger.Decide(t.Context(), &rec, 0); err != nil {
		t.Fatal(err)
	}
	e.bind(mesh.Handle(mesh.RawRoute("stock", ordered), nothing))

	for to, want := range map[string]string{"stock": "there is a subscription stock already", "old": "old already", "a.b": "name must be"} {
		if err := engine.Of(m).Registry.RenameSubscription(t.Context(), "old", to, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("to %s: %v", to, err)
		}
	}
	if err := engine.Of(m).Registry.RenameSubscription(t.Context(), "nobody", "new", false); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Error(err)
	}
	for range 2 { // again, as after a fault
		if err := engine.Of(m).Registry.RenameSubscription(t.Context(), "old", "new", false); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.runError(called("old")...); !strings.Contains(err.Error(), "subscription old was renamed to new") {
		t.Error(err)
	}
	s, err := engine.Of(m).Registry.Subscription(t.Context(), "new")
	if err != nil || s.Durable == nil || fmt.Sprint(s.Consumers) != "[orders]" || len(s.Floor.Renames) != 1 || s.Floor.Renames[0].From != "old" {
		t.Fatalf("got %+v, %v; want a durable for [orders] and one rename from old", s, err)
	}
	for _, id := range []string{dead.ID, waits.ID, replay.ID} {
		if r := e.record("new", id); r == nil || r.Subscription != "new" || e.record("old", id) != nil {
			t.Errorf("record %+v, under the old name %+v", r, e.record("old", id))
		}
	}
	open, err := engine.Of(m).Ledger.OpenDecisions(t.Context())
	if err != nil || len(open) != 1 || open[0].Subscription != "new" || open[0].EventID != replay.ID {
		t.Errorf("decisions %+v: %v", open, err)
	}
	for _, name := range []string{"new", "old"} {
		letters, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{Subscription: name}, 10, "")
		if err != nil || len(letters) != 1 || letters[0].ID != dead.ID {
			t.Errorf("dead letters of %s: %+v %v", name, letters, err)
		}
	}

	e.handle(called("new")...)
	last := e.event("orders")
	e.publish(last)
	await(t, "the last event and the replay", func() bool { return len(h.of(last.ID)) == 1 && len(h.of(replay.ID)) == 1 })
	if calls := h.of(replay.ID); calls[0].Subscription != "new" || calls[0].Generation != 1 {
		t.Errorf("replay %+v", calls[0])
	}
	await(t, "the replay's record", func() bool { return e.record("new", replay.ID).Status == meshtype.RecordDispatched })
	if r := e.record("new", replay.ID); r.RetryCount != 4 {
		t.Errorf("the replay's record %+v", r)
	}
	if len(bad.of(dead.ID)) != 1 || len(parked.of(waits.ID)) != 1 {
		t.Errorf("%d and %d calls for what had failed, want 1", len(bad.of(dead.ID)), len(parked.of(waits.ID)))
	}
}

func TestSubscriptionIsRenamedByForceWhileItRuns(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	e.handleOn(e.mesh(often), named("old", orders(fn)))
	e.publish(e.event("orders"))
	receive(t, "the first event", h.calls)
	await(t, "the pull", func() bool { return e.durable("old").NumWaiting > 0 })
	if err := engine.Of(e.mesh(mesh.Config{})).Registry.RenameSubscription(t.Context(), "old", "new", true); err != nil {
		t.Fatal(err)
	}
	e.handle(named("new", orders(fn)))
	for _, ev := range e.publishMany(3, "orders") {
		await(t, "event "+ev.ID, func() bool { return len(h.of(ev.ID)) > 0 })
		if by := h.of(ev.ID)[0].Subscription; by != "new" {
			t.Errorf("handled by %s", by)
		}
	}
	if e.durable("old") != nil {
		t.Error("the old name has a durable")
	}
}

// The stored events: 1 stock, 2 orders, 3 orders (which failed and waits), 4 stock, 5 orders.
func TestSubscriptionGetsOtherConsumers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		consumers []string
		keep      bool
		again     uint64
		runs      string // calls for each of the events, before and after
	}{
		"one more":                   {[]string{"stock", "orders"}, false, 1, "1 2 1 1 2"},
		"one more, from now on":      {[]string{"orders", "stock"}, true, 0, "0 1 1 1 2"},
		"one that has nothing":       {[]string{"mail", "orders"}, false, 0, "0 1 1 0 2"},
		"another one":                {[]string{"stock"}, false, 0, "1 1 1 1 1"},
		"another one, from now on":   {[]string{"stock"}, true, 0, "0 1 1 1 1"},
		"the same, as after a fault": {[]string{"orders"}, false, 0, "0 1 1 0 2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			m := e.mesh(mesh.Config{})
			h, fn := script()
			waits, parks := script(mesh.RetryAfter(10*time.Minute, errBoom))
			taking := func(consumers ...string) (subs []mesh.Subscription) {
				for _, c := range consumers {
					for typ, fn := range map[string]mesh.Handler{mesh.AnyType: fn, "parked": parks} {
						subs = append(subs, named("audit", mesh.Handle(mesh.RawRoute(c, typ), fn)))
					}
				}
				return subs
			}
			events := []mesh.Event{e.event("stock"), e.event("orders"), e.event("orders"), e.event("stock"), e.event("orders")}
			events[2].Type = "parked"
			for _, ev := range events {
				e.publish(ev)
			}
			p := e.handle(taking("orders")...)
			e.awaitRecord("audit", events[2].ID, 1)
			await(t, "the server to have the acks of the others", func() bool {
				s, err := engine.Of(m).Registry.Subscription(t.Context(), "audit")
				return h.count() == 2 && err == nil && s.Durable != nil && s.Durable.Pending == 0 && s.Durable.AckPending == 1
			})
			p.stop()
			if name[:8] == "the same" {
			} else if err := e.runError(taking(c.consumers...)...); !strings.Contains(err.Error(), "jetmesh subs filter audit --subscribers "+strings.Join(slices.Sorted(slices.Values(c.consumers)), ",")) {
				t.Error(err)
			}
			again, err := engine.Of(m).Registry.RefilterSubscription(t.Context(), "audit", c.consumers, meshtype.RefilterOptions{KeepPlace: c.keep})
			if err != nil || again != c.again {
				t.Errorf("%d messages run again, want %d: %v", again, c.again, err)
			}
			e.handle(taking(c.consumers...)...)
			last := e.event(c.consumers[0])
			e.publish(last)
			await(t, "the last event", func() bool { return len(h.of(last.ID)) == 1 })
			parked := 0
			if slices.Contains(c.consumers, "orders") {
				parked = 1
			}
			await(t, "the durable to come to the end", func() bool {
				s, err := engine.Of(m).Registry.Subscription(t.Context(), "audit")
				return err == nil && s.Durable != nil && s.Durable.Pending == 0 && s.Durable.AckPending == parked
			})
			calls := make([]string, len(events))
			for i, ev := range events {
				calls[i] = fmt.Sprint(len(h.of(ev.ID)) + len(waits.of(ev.ID)))
			}
			if got := strings.Join(calls, " "); got != c.runs {
				t.Errorf("calls %s, want %s", got, c.runs)
			}
		})
	}
}

func TestConsumersOfAnotherOwnerAreNotTaken(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	e.bind(orders(nothing))
	e.bind(named("audit", mesh.Handle(mesh.RawRoute("stock", ordered), nothing)))
	for _, durables := range []string{"there", "deleted"} {
		_, err := engine.Of(m).Registry.RefilterSubscription(t.Context(), "audit", []string{"stock", "orders"}, meshtype.RefilterOptions{})
		if err == nil || !strings.Contains(err.Error(), "jetmesh subs move orders ") {
			t.Errorf("durables %s: %v", durables, err)
		}
		if durables == "there" {
			e.deleteDurable("own_orders")
		}
	}
	if _, err := engine.Of(m).Registry.RefilterSubscription(t.Context(), "audit", []string{"a.b", ""}, meshtype.RefilterOptions{}); len(problems(t, err)) != 2 {
		t.Error(err)
	}
	if _, err := engine.Of(m).Registry.RefilterSubscription(t.Context(), "audit", nil, meshtype.RefilterOptions{}); len(problems(t, err)) != 1 {
		t.Error(err)
	}
	// What is dropped is free.
	if _, err := engine.Of(m).Registry.RefilterSubscription(t.Context(), "audit", []string{"mail"}, meshtype.RefilterOptions{}); err != nil {
		t.Fatal(err)
	}
	e.bind(mesh.Handle(mesh.RawRoute("stock", ordered), nothing))
}

// A subscription that was removed is free for others, and goes on from its checkpoint if it comes
// back, unless that was forgotten.
func TestRemovedSubscriptionIsFreeAndKeepsItsPlace(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	h, fn := script()
	p := e.handle(orders(fn))
	ev := e.event("orders")
	e.awaitSettled("orders", e.publish(ev))
	await(t, "the pull", func() bool { return e.durable("orders").NumWaiting > 0 })
	if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), "orders", meshtype.RemoveOptions{}); !errors.Is(err, meshtype.ErrInUse) || e.durable("orders") == nil {
		t.Fatalf("while it is consumed: %v", err)
	}
	p.stop()
	if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), "nobody", meshtype.RemoveOptions{}); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Error(err)
	}
	remove := func(name string, o meshtype.RemoveOptions) {
		t.Helper()
		if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), name, o); err != nil {
			t.Fatal(err)
		}
	}
	remove("orders", meshtype.RemoveOptions{})
	s, err := engine.Of(m).Registry.Subscription(t.Context(), "orders")
	if err != nil || s.Durable != nil || s.Floor.Seq != 1 {
		t.Fatalf("got %+v, %v; want no durable and a checkpoint at 1", s, err)
	}
	e.bind(named("other", orders(nothing))) // its consumer
	remove("other", meshtype.RemoveOptions{Forget: true})
	for _, calls := range []int{1, 2} {
		p := e.handle(orders(fn))
		next := e.event("orders")
		e.publish(next)
		await(t, "the next event", func() bool { return len(h.of(next.ID)) == 1 })
		await(t, "the first event", func() bool { return len(h.of(ev.ID)) >= calls })
		if n := len(h.of(ev.ID)); n != calls {
			t.Errorf("%d calls for the first event, want %d", n, calls)
		}
		p.stop()
		remove("orders", meshtype.RemoveOptions{Forget: true})
	}
	if _, err := engine.Of(m).Registry.Subscription(t.Context(), "orders"); !errors.Is(err, mesh.ErrNoSubscription) {
		t.Error(err)
	}
	// By force; the process that still runs makes it again.
	e.handleOn(e.mesh(often), orders(fn))
	await(t, "the pull", func() bool { c := e.durable("orders"); return c != nil && c.NumWaiting > 0 })
	remove("orders", meshtype.RemoveOptions{Force: true})
	await(t, "the durable", func() bool { return e.durable("orders") != nil })
}
