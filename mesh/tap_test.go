//go:build full

package mesh_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"jetmesh/mesh"
)

// Several taps on one consumer, one tap on several consumers, with and without an owner: each gets
// everything once, and only the owner tells the outbox.
func TestTapsListenBesideTheOwner(t *testing.T) {
	t.Parallel()
	e := start(t)
	owner, own := script()
	hooks, hook := script()
	analytics, count := script()
	e.handle(orders(own), listen("hooks", "orders", hook), listen("analytics", "orders", count), listen("analytics", "stock", count))
	ev, unowned := e.event("orders"), e.event("stock")
	last := max(e.publish(ev), e.publish(unowned))
	e.awaitTap("analytics", last)
	e.awaitTap("hooks", 1)
	e.awaitOutcome(ev.ID, 1)
	e.awaitSettled("orders", 1)
	for name, c := range map[string]struct {
		h          *handler
		of, others int
	}{"orders": {owner, 1, 0}, "hooks": {hooks, 1, 0}, "analytics": {analytics, 1, 1}} {
		calls := c.h.of(ev.ID)
		if len(calls) != c.of || len(c.h.of(unowned.ID)) != c.others {
			t.Errorf("%s: %d and %d calls, want %d and %d", name, len(calls), len(c.h.of(unowned.ID)), c.of, c.others)
		} else if calls[0].Subscription != name {
			t.Errorf("%s was called as %s", name, calls[0].Subscription)
		}
	}
	if all := e.allOutcomes(); len(all) != 1 || all[0].EventID != ev.ID {
		t.Errorf("outcomes %+v, want the owner's one", all)
	}
	owners, err := e.mesh(mesh.Config{}).Owners(t.Context())
	if diff := cmp.Diff(map[string]string{"orders": "own_orders"}, owners); err != nil || diff != "" {
		t.Error(err, diff)
	}
	list, err := e.mesh(mesh.Config{}).Durables(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, d := range list {
		kinds = append(kinds, fmt.Sprint(d.Name, d.Subscription, d.Kind, d.Consumers, d.Filters, d.Lag()))
	}
	if diff := cmp.Diff([]string{
		fmt.Sprint("own_orders", "orders", "owner", []string{"orders"}, []string{"mesh.replay.orders.>", "mesh.events.orders.>"}, 0),
		fmt.Sprint("tap_analytics", "analytics", "tap", []string{"orders", "stock"}, []string{"mesh.replay.analytics.>", "mesh.events.orders.>", "mesh.events.stock.>"}, 0),
		fmt.Sprint("tap_hooks", "hooks", "tap", []string{"orders"}, []string{"mesh.replay.hooks.>", "mesh.events.orders.>"}, 0),
	}, kinds); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}
}

// The number of retries, the records and the dead letters of a tap are its own; those of the event
// are its owner's.
func TestTapFailsOnItsOwn(t *testing.T) {
	t.Parallel()
	e := start(t)
	owner, own := script(errBoom, nil)
	tap, fails := script(errBoom)
	e.handle(orders(own), with(listen("analytics", "orders", fails), func(s *mesh.Subscription) { s.MaxAttempts = 3 }))
	ev := e.event("orders")
	ev.MaxRetries = 7
	ev.Failures = 2
	seq := e.publish(ev)
	if o := e.awaitFinal(ev.ID); !o.Succeeded() || o.RetryCount != 3 {
		t.Errorf("the owner's outcome %+v", o)
	}
	r := e.awaitRecord("analytics", ev.ID, 3)
	e.awaitTap("analytics", seq)
	if r.Status != mesh.RecordFailed || !r.Exhausted || r.RetryCount != 3 || r.MaxRetries != 3 || r.Subscription != "analytics" {
		t.Errorf("the tap's record %+v", r)
	}
	if r := e.record("orders", ev.ID); r.Status != mesh.RecordDispatched || r.RetryCount != 3 || r.MaxRetries != 7 {
		t.Errorf("the owner's record %+v", r)
	}
	if n, m := len(tap.of(ev.ID)), len(owner.of(ev.ID)); n != 3 || m != 2 {
		t.Errorf("%d and %d calls, want 3 and 2", n, m)
	}
	letters := e.deadLetters()
	if len(letters) != 1 || letters[0].Subject != "mesh.dead.analytics.orders."+ordered {
		t.Errorf("dead letters %+v", letters)
	}
	if n := len(e.outcomesOf(ev.ID)); n != 2 {
		t.Errorf("%d outcomes, want the owner's 2", n)
	}
}

// A process that is killed between a tap's record and its nak, or between record and dead letter,
// has not forgotten the failure.
func TestTapsRecordComesBeforeItsAnswer(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name, does, point string
		hit, calls        int
		dead              bool
	}{
		{"record, nak", "fail once", "recorded", 1, 2, false},
		{"record of a success, ack", "fail once", "recorded", 2, 2, false},
		{"record, dead letter", "fail", "recorded", 2, 2, true},
		{"dead letter, terminate", "fail", "buried", 1, 2, true},
	}
	type step struct {
		*env
		p   *service
		ev  mesh.Event
		seq uint64
	}
	var steps []step
	for _, c := range cases {
		e := start(t)
		s := step{env: e, p: e.service(settings{Tap: "hooks", MaxAttempts: 2, Point: c.point, Hit: c.hit}), ev: e.doing(c.does)}
		await(t, "the durable", func() bool { return e.tap("hooks") != nil })
		s.seq = e.publish(s.ev)
		steps = append(steps, s)
	}
	for _, s := range steps {
		s.p.awaitKilled()
		s.p.start(settings{Tap: "hooks", MaxAttempts: 2})
	}
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := steps[i]
			s.t = t
			s.awaitTap("hooks", s.seq)
			s.p.awaitCalls(s.ev, c.calls) // they are read from a pipe
			r := s.record("hooks", s.ev.ID)
			if r == nil || r.Exhausted != c.dead || (r.Status == mesh.RecordDispatched) == c.dead || s.p.callsOf(s.ev) != c.calls {
				t.Errorf("%d calls, record %+v", s.p.callsOf(s.ev), r)
			}
			if n := len(s.deadLetters()); (n == 1) != c.dead || n > 1 {
				t.Errorf("%d dead letters", n)
			}
			if all := s.allOutcomes(); len(all) != 0 {
				t.Errorf("outcomes %+v", all)
			}
		})
	}
}

func TestTapBeginsWhereItChooses(t *testing.T) {
	t.Parallel()
	e := start(t)
	old := e.event("orders")
	e.publish(old)
	between := time.Now()
	await(t, "the clock", func() bool { return time.Since(between) > 2*time.Millisecond })
	mid := e.event("orders")
	e.publish(mid)
	handlers := map[string]*handler{}
	var taps []mesh.Subscription
	for name, start := range map[string]mesh.Start{"all": {}, "new": {New: true}, "since": {Since: between.Add(time.Millisecond)}} {
		h, fn := script()
		handlers[name] = h
		taps = append(taps, with(listen(name, "orders", fn), func(s *mesh.Subscription) { s.Start = start }))
	}
	p := e.handle(taps...)
	await(t, "the durables", func() bool { return e.tap("all") != nil && e.tap("new") != nil && e.tap("since") != nil })
	late := e.event("orders")
	seq := e.publish(late)
	for name := range handlers {
		e.awaitTap(name, seq)
	}
	check := func() {
		t.Helper()
		for name, want := range map[string][3]int{"all": {1, 1, 1}, "new": {0, 0, 1}, "since": {0, 1, 1}} {
			h := handlers[name]
			if got := [3]int{len(h.of(old.ID)), len(h.of(mid.ID)), len(h.of(late.ID))}; got != want {
				t.Errorf("%s: %v calls, want %v", name, got, want)
			}
		}
	}
	check()
	// The choice counts once: afterwards a tap goes on from where it was.
	p.stop()
	missed := e.event("orders")
	seq = e.publish(missed)
	e.handle(taps...)
	for name, h := range handlers {
		e.awaitTap(name, seq)
		if n := len(h.of(missed.ID)); n != 1 {
			t.Errorf("%s: %d calls for what was published meanwhile", name, n)
		}
	}
	check()
}

// What an operator decided about the event at its owner, and how often it failed there, is nothing
// to a tap: its own record decides, and its own replays.
func TestTapKeepsToItsOwnRecord(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script(errBoom, nil)
	e.handle(orders(nothing), listen("hooks", "orders", fn))
	ev := e.event("orders")
	e.putRecord(mesh.Record{EventID: ev.ID, Subscription: "orders", Generation: 3, Status: mesh.RecordSkipped})
	// These are the owner's counters, which the tap must ignore.
	ev.Generation = 2
	ev.Failures = 9
	seq := e.publish(ev)
	e.awaitTap("hooks", seq)
	r := e.record("hooks", ev.ID)
	if r == nil || r.Generation != 0 || r.RetryCount != 1 || r.Status != mesh.RecordDispatched || len(h.of(ev.ID)) != 2 {
		t.Fatalf("%d calls, record %+v", len(h.of(ev.ID)), r)
	}
	// Published once more: it was done.
	ev.Generation = 4
	again := ev.Message(e.EventSubject("orders", ordered), uuid.NewString())
	seq = e.publishRaw(again.Subject, again.Header, again.Data)
	e.awaitTap("hooks", seq)
	if n := len(h.of(ev.ID)); n != 2 {
		t.Errorf("%d calls after a republication, want 2", n)
	}
	// A replay of the tap's own is of a higher generation and runs; what is older than that does not.
	ev.Generation = 1
	e.awaitTap("hooks", e.publishReplay("hooks", ev))
	if calls := h.of(ev.ID); len(calls) != 3 || calls[2].Generation != 1 {
		t.Errorf("calls %+v, want a third of generation 1", calls)
	}
	if r := e.record("hooks", ev.ID); r.Generation != 1 || r.Status != mesh.RecordDispatched {
		t.Errorf("record %+v", r)
	}
	ev.Generation = 5
	again = ev.Message(e.EventSubject("orders", ordered), uuid.NewString())
	e.awaitTap("hooks", e.publishRaw(again.Subject, again.Header, again.Data))
	if n := len(h.of(ev.ID)); n != 3 {
		t.Errorf("%d calls, want 3", n)
	}
}

// Records, replays and dead letters are keyed by the subscription's name.
func TestTapAndOwnerOfOneNameAreRefused(t *testing.T) {
	t.Parallel()
	e := start(t)
	if got := problems(t, e.runError(orders(nothing), listen("orders", "stock", nothing))); !cmp.Equal(got, []string{"name"}) {
		t.Errorf("in one process: %v", got)
	}
	late := with(orders(nothing), func(s *mesh.Subscription) { s.Start = mesh.Start{New: true} })
	both := with(listen("x", "stock", nothing), func(s *mesh.Subscription) { s.Start = mesh.Start{New: true, Since: time.Now()} })
	if got := problems(t, e.runError(late, both)); !cmp.Equal(got, []string{"start", "start"}) {
		t.Errorf("starts: %v", got)
	}
	e.bind(orders(nothing))
	p := e.handle(listen("hooks", "orders", nothing))
	await(t, "the tap", func() bool { return e.tap("hooks") != nil })
	p.stop()
	hooks := with(mesh.Handle(mesh.RawRoute("stock", ordered), nothing), func(s *mesh.Subscription) { s.Name = "hooks" })
	for _, durables := range []string{"there", "deleted"} {
		for want, sub := range map[string]mesh.Subscription{
			"orders is the name of another subscription, of kind owner": listen("orders", "stock", nothing),
			"hooks is the name of another subscription, of kind tap":    hooks,
		} {
			if err := e.runError(sub); !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "jetmesh subs rm "+sub.Name) {
				t.Errorf("durables %s: %v, want %q", durables, err, want)
			}
		}
		if durables == "there" {
			err := errors.Join(e.js.DeleteConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders")),
				e.js.DeleteConsumer(t.Context(), e.EventsStream(), e.TapDurable("hooks")))
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}
