//go:build full

package recovery

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A callBook has the numbers of aggregate "a" whose plain handlers have succeeded, in that order.
type callBook struct {
	t      *testing.T
	env    *meshtest.Env
	mu     sync.Mutex
	booked []int
}

var calls = mesh.Route[int]{Consumer: "calls", Type: "call.due", AggregateType: "customer"}

func (b *callBook) subscription(before func(mesh.Delivery[int]) error) mesh.Subscription {
	sub := mesh.Handle(calls, func(_ context.Context, d mesh.Delivery[int]) error {
		if err := before(d); err != nil || d.AggregateID != "a" {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.booked = append(b.booked, d.Data)
		return nil
	})
	sub.Timeout = time.Hour
	return sub
}

func (b *callBook) write(aggregate string, n int) string {
	return b.env.Write(calls.New(aggregate, n))[0].Row.ID
}

// expect wants these numbers, each of which may repeat before the next.
func (b *callBook) expect(want ...int) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if got := slices.Compact(slices.Clone(b.booked)); !slices.Equal(got, want) {
		b.t.Fatalf("the calls have ended as %v, want %v", b.booked, want)
	}
}

// hangAtFirst makes the first call of number 1 wait for release.
func hangAtFirst(t *testing.T) (before func(mesh.Delivery[int]) error, started chan struct{}, release func()) {
	var once atomic.Bool
	started, released := make(chan struct{}, 1), make(chan struct{})
	return func(d mesh.Delivery[int]) error {
		if d.Data == 1 && once.CompareAndSwap(false, true) {
			started <- struct{}{}
			select {
			case <-released:
			case <-t.Context().Done():
			}
		}
		return nil
	}, started, func() { close(released) }
}

func TestLineWaitsForACallThatOutlastsASwitchover(t *testing.T) {
	t.Parallel()
	p := fixture.NewPair(t)
	b := &callBook{t: t, env: p.Env}
	before, started, release := hangAtFirst(t)
	p.Handle(b.subscription(before))
	_, stopRelay := p.Relay(outbox.RelayConfig{})
	first := b.write("a", 1)
	fixture.Take(t, started)
	p.AwaitStatus(first, outbox.StatusDispatching)
	second := b.write("a", 2)
	requireNoError(t, p.Primary.Stop())
	p.Promote(t)
	for range 2 { // a later session knows of the call too
		for range 3 {
			p.AwaitStatus(b.write("other", 0), outbox.StatusDispatched)
		}
		b.expect()
		stopRelay()
		_, stopRelay = p.Relay(outbox.RelayConfig{})
	}
	release()
	p.AwaitStatus(second, outbox.StatusDispatched)
	b.expect(1, 2)
}

func TestLineWaitsForACallThatOutlastsItsStream(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		b := &callBook{t: t, env: meshtest.New(t)}
		before, started, release := hangAtFirst(t)
		m, _ := b.env.Handle(b.subscription(before))
		b.env.Relay(outbox.RelayConfig{})
		b.write("a", 1)
		<-started
		second := b.write("a", 2)
		requireNoError(t, m.JetStream().DeleteStream(t.Context(), m.Names.EventsStream()))
		requireNoError(t, engine.Of(m).Topology.ApplyTopology(t.Context(), meshtest.Topology))
		b.env.AwaitStatus(b.write("other", 0), outbox.StatusDispatched)
		time.Sleep(3 * time.Minute)
		b.expect()
		release()
		b.env.AwaitStatus(second, outbox.StatusDispatched)
		b.expect(1, 2)
	})
}

// withVanishedRetry runs a test after the database has lost number 1, which fails until the test mends it. It has also
// lost an event that was handled, whose line must go on although NATS cannot tell of its ack.
func withVanishedRetry(t *testing.T, fairBy string, test func(b *callBook, vanished string, mend func())) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		b := &callBook{t: t, env: meshtest.New(t)}
		var mended atomic.Bool
		var runs fixture.Runs
		sub := b.subscription(func(d mesh.Delivery[int]) error {
			if d.Data == 1 && runs.Add(d.ID) == 1 && fairBy != "" { // it fails after the loss, and leaves its retry to the row
				time.Sleep(20 * time.Second)
			}
			if d.Data == 1 && !mended.Load() {
				return errors.New("the line is busy")
			}
			return nil
		})
		sub.FairBy = fairBy
		sub.MaxAttempts = 100
		sub.Backoff = mesh.Backoff{Base: 10 * time.Second, Cap: 10 * time.Second}
		b.env.Handle(sub)
		b.env.Relay(outbox.RelayConfig{})
		b.env.AwaitStatus(b.write("other", 0), outbox.StatusDispatched)
		backup := takeSnapshot(t, b.env, outboxTables...)
		vanished := b.write("a", 1)
		meshtest.Await(t, "the first call", func() bool { return runs.Count(vanished) > 0 })
		b.env.AwaitStatus(b.write("other", 0), outbox.StatusDispatched)
		time.Sleep(5 * time.Second)
		backup.putBack()
		time.Sleep(10 * time.Second)
		test(b, vanished, func() { mended.Store(true) })
	})
}

func TestLineWaitsForTheRetryOfAVanishedEvent(t *testing.T) {
	for name, fairBy := range map[string]string{"in the stream": "", "left to the row": "tenant"} {
		t.Run(name, func(t *testing.T) {
			withVanishedRetry(t, fairBy, func(b *callBook, _ string, mend func()) {
				second := b.write("a", 2)
				b.env.AwaitStatus(b.write("other", 0), outbox.StatusDispatched)
				time.Sleep(2 * time.Minute)
				b.expect()
				mend()
				b.env.AwaitStatus(second, outbox.StatusDispatched)
				b.expect(1, 2)
			})
		})
	}
}

func TestVanishedEventThatReturnsToItsRowBlocksNothing(t *testing.T) {
	withVanishedRetry(t, "", func(b *callBook, vanished string, _ func()) {
		m := b.env.NewMesh()
		rec, _, err := engine.Of(m).Ledger.Record(b.t.Context(), "calls", vanished)
		requireNoError(b.t, err)
		fixture.Settle(b.t, b.env, "process", wire.Outcome{
			EventID: vanished, Attempt: rec.RetryCount + 1, Code: wire.CodeReturned, Postponed: true, StreamSeq: 2, StartedAt: time.Now(), PublishedAt: time.Now(),
		})
		b.env.AwaitStatus(b.write("a", 2), outbox.StatusDispatched)
		if rec, _, err := engine.Of(m).Ledger.Record(b.t.Context(), "calls", vanished); err != nil || rec.Status != meshtype.RecordSkipped {
			b.t.Errorf("the vanished event has the record %+v (%v), want it skipped", rec, err)
		}
	})
}
