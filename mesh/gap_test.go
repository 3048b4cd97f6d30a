package mesh_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// trim purges a consumer's events below a sequence, as a relay does whose first purge fails, or two relays at once; noted or not.
func (e *env) trim(m *mesh.Mesh, consumer string, before uint64, noted bool) {
	e.t.Helper()
	for n := 0; noted && n < 2; n++ {
		if err := meshaccess.Engine(m).Registry.NoteTrim(e.t.Context(), before, consumer); err != nil {
			e.t.Fatal(err)
		}
	}
	filter := e.EventSubject(consumer, "*.>") // narrower than a durable's filter, like the relay's
	if err := e.stream().Purge(e.t.Context(), jetstream.WithPurgeSubject(filter), jetstream.WithPurgeSequence(before)); err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) gaps(tap string) string {
	e.t.Helper()
	gaps, err := e.mesh(mesh.Config{}).Gaps(e.t.Context(), tap)
	if err != nil {
		e.t.Fatal(err)
	}
	text := ""
	for _, g := range gaps {
		text += fmt.Sprintf("%v %d-%d: %d; ", g.Consumers, g.From, g.To, g.Count)
		if g.Since.IsZero() || g.Until.Before(g.Since) || time.Since(g.Since) > time.Hour {
			e.t.Errorf("gap from %s to %s", g.Since, g.Until)
		}
	}
	return text
}

// Whoever trims says so: what a tap that does not even run will miss is counted, of its own consumers
// and nothing else, and what it has handled is none of it.
func TestTrimmedEventsThatATapHasNotHandledAreCounted(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	p := e.handle(listen("all", "orders", nothing), listen("all", "stock", nothing), listen("orders-only", "orders", nothing),
		listen("fails", "orders", func() mesh.Handler { _, fn := script(mesh.RetryAfter(time.Hour, errBoom)); return fn }()))
	for _, tap := range []string{"all", "orders-only", "fails"} {
		await(t, tap, func() bool { return e.tap(tap) != nil })
	}
	e.publish(e.event("orders")) // 1
	for _, tap := range []string{"all", "orders-only"} {
		e.awaitTap(tap, 1)
	}
	await(t, "the failure", func() bool { return e.tap("fails").NumAckPending == 1 })
	p.stop()
	e.publishMany(3, "stock")  // 2 to 4
	e.publishMany(2, "orders") // 5, 6
	e.publishMany(2, "mail")   // 7, 8
	e.publishMany(3, "orders") // 9 to 11
	check := func(tap, want string) {
		t.Helper()
		if got := e.gaps(tap); got != want {
			t.Errorf("%s: gaps %q, want %q", tap, got, want)
		}
	}
	e.trim(m, "mail", 9, true)
	e.trim(m, "orders", 2, true)
	check("all", "")
	check("orders-only", "")
	check("fails", "[orders] 1-1: 1; ") // given, and not answered
	e.trim(m, "orders", 7, true)
	check("orders-only", "[orders] 5-6: 2; ")
	e.trim(m, "orders", 10, true) // of what is left: a gap of its own, since mail lies between
	check("orders-only", "[orders] 5-6: 2; [orders] 9-9: 1; ")
	e.trim(m, "stock", 10, true)
	check("all", "[orders] 5-6: 2; [orders] 9-9: 1; [stock] 2-9: 3; ")

	if err := meshaccess.Engine(m).Registry.MarkRefilled(t.Context(), "orders-only", "orders", time.Now().Add(-time.Hour), time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	gaps, err := m.Gaps(t.Context(), "orders-only")
	if err != nil || len(gaps) != 2 || gaps[0].RefilledAt.IsZero() || len(gaps[0].Open) != 0 {
		t.Errorf("gaps %+v: %v", gaps, err)
	}
	if err := meshaccess.Engine(m).Registry.MarkRefilled(t.Context(), "all", "orders", time.Now(), time.Now()); err != nil {
		t.Fatal(err)
	}
	if gaps, _ := m.Gaps(t.Context(), "all"); !gaps[0].RefilledAt.IsZero() || len(gaps[0].Open) != 1 {
		t.Errorf("a gap outside the span is closed: %+v", gaps[0])
	}
}

// A purge that nobody announced is noticed by a tap that knew of the messages: while it lags, and when
// it starts. Those that it handled, or that were another consumer's, are not counted.
func TestPurgedEventsAreMissedByTheTap(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	g := newGate()
	slow := with(listen("slow", "orders", g.handle), func(s *mesh.Subscription) { s.Concurrency = 1 })
	p := e.handleOn(e.mesh(often), slow)
	await(t, "the tap", func() bool { return e.tap("slow") != nil })
	e.publishMany(10, "orders") // 1 to 10
	e.publishMany(5, "stock")
	receive(t, "the first event", g.started)
	await(t, "the tap to fetch ahead", func() bool { return e.tap("slow").Delivered.Stream == 2 })
	known := func(pending uint64) func() bool {
		return func() bool {
			a := e.checkpoint("tap_slow").Ahead
			return a != nil && a.Pending == pending && a.Deliveries == 2 && a.Last == 15 // a gap ends at Last
		}
	}
	await(t, "the tap to know what is before it", known(8))
	e.trim(m, "stock", 13, false)
	e.trim(m, "orders", 6, false) // 1 and 2 are in its hands, 3 to 5 are not
	await(t, "the gap", func() bool { return e.gaps("slow") == "[orders] 3-15: 3; " })
	await(t, "the tap to know what is left", known(5))

	// The same while it does not run: 6 and 7.
	p.cancel()
	close(g.open)
	p.stop()
	a := e.checkpoint("tap_slow").Ahead
	if a == nil {
		t.Fatal("the checkpoint of a tap that lags does not say what is before it")
	}
	left := 11 - e.tap("slow").Delivered.Stream // of 1 to 10
	if left < 4 {
		t.Fatalf("only %d left", left)
	}
	from := e.tap("slow").Delivered.Stream + 1
	e.trim(m, "orders", from+2, false)
	h, fn := script()
	e.handle(with(listen("slow", "orders", fn), func(s *mesh.Subscription) { s.Concurrency = 1 }))
	want := 3 + 2
	await(t, "the second gap", func() bool {
		gaps, err := m.Gaps(t.Context(), "slow")
		return err == nil && len(gaps) == 1 && gaps[0].Count == uint64(want)
	})
	last := e.event("orders")
	e.awaitTap("slow", e.publish(last))
	if len(h.of(last.ID)) != 1 {
		t.Error("the tap does not go on")
	}
}
