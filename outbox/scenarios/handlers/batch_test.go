//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestBatchThatTimesOutCostsOnlyTheSlowEventAnAttempt(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		sub := fixture.InFullBatches(4, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(ctx context.Context, b mesh.Batch[int]) error {
			late := false
			for _, d := range b {
				late = late || d.Data == 0
				if late {
					<-ctx.Done()
					d.Fail(ctx.Err())
				}
			}
			return nil
		}))
		sub.Timeout = 100 * time.Millisecond
		env.Handle(sub)
		env.Relay(outbox.RelayConfig{})
		fixture.AwaitOnlyFailure(t, env, env.Write(fixture.CountedEvents(4)...), 0, mesh.CodeTimeout)
	})
}

func TestAbandonedBatchFreesItsSlotAndIsRetriedEventByEvent(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	var log fixture.BatchLog
	stuck := make(chan struct{})
	defer close(stuck)
	sub := fixture.QuickRetries(fixture.InFullBatches(2, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(_ context.Context, b mesh.Batch[int]) error {
		if len(log.Add(b)) > 1 {
			<-stuck
		}
		return nil
	})))
	sub.Timeout = 100 * time.Millisecond
	sub.Concurrency = 1
	sub.MaxAttempts = 10
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.CountedEvents(2)...)
	env.AwaitCount(outbox.StatusDispatched, 2)
	if got := log.String(); got != "[[0 1] [0] [1]]" && got != "[[0 1] [1] [0]]" {
		t.Errorf("the calls were %s, want one with both events and one with each", got)
	}
}

func TestSingleEventsOfABatchFailWithoutASecondCall(t *testing.T) {
	t.Parallel()
	for want, payload := range map[string]string{"handler_error: no": "1", "undecodable": `"text"`} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var calls atomic.Int64
			env.Handle(fixture.InFullBatches(3, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(_ context.Context, b mesh.Batch[int]) error {
				calls.Add(1)
				for _, d := range b {
					if d.Data == 1 {
						d.Fail(errors.New("no"))
					}
				}
				return nil
			})))
			env.Relay(outbox.RelayConfig{})
			events := fixture.CountedEvents(3)
			events[1].Payload = []byte(payload)
			fixture.AwaitOnlyFailure(t, env, env.Write(events...), 1, want)
			if calls.Load() != 1 {
				t.Errorf("%d calls, want 1", calls.Load())
			}
		})
	}
}

func TestPostponedBatchIsNotSplit(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, _ := env.Handle(fixture.InFullBatches(4, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(context.Context, mesh.Batch[int]) error {
		return mesh.Postpone(time.Hour, errors.New("busy"))
	})))
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.CountedEvents(4)...)
	got := promtest.Await(t, engine.Of(m).Collector(), map[string]float64{
		`jetmesh_handler_outcomes_total{event_type="order.created",outcome="uncounted",subscription="orders"}`: 4,
	})
	promtest.Check(t, got, map[string]float64{`jetmesh_handler_batch_size{subscription="orders"}`: 1})
}

//test:race
func TestBatchesKeepOrderAndLimits(t *testing.T) {
	t.Parallel()
	const aggregates, each = 8, 10
	for name, c := range map[string]struct {
		limit         mesh.Limit
		calls, events int
	}{"Concurrency counts calls": {calls: 2, events: 2 * 3}, "Limit counts events": {mesh.Limit{Concurrency: 4}, 4, 4}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var mu sync.Mutex
			var calls, events int
			next, failed := map[string]int{}, map[int]bool{}
			handle := func(b ...mesh.Delivery[int]) error {
				mu.Lock()
				defer mu.Unlock()
				calls++
				events += len(b)
				if calls > c.calls || events > c.events {
					t.Errorf("%d calls with %d events run at once, want at most %d with %d", calls, events, c.calls, c.events)
				}
				mu.Unlock()
				time.Sleep(time.Millisecond) // lets other calls overlap
				mu.Lock()
				calls = calls - 1
				events = events - len(b)
				for _, d := range b {
					if d.Data/aggregates != next[d.AggregateID] {
						t.Errorf("%s got its event %d, want %d", d.AggregateID, d.Data/aggregates, next[d.AggregateID])
					}
					if d.Data%7 == 0 && !failed[d.Data] {
						failed[d.Data] = len(b) == 1
						return errors.New("not yet")
					}
				}
				for _, d := range b {
					next[d.AggregateID]++
				}
				return nil
			}
			sub := fixture.QuickRetries(mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(_ context.Context, b mesh.Batch[int]) error {
				var all []mesh.Delivery[int]
				for _, d := range b {
					all = append(all, d.Delivery)
				}
				return handle(all...)
			}))
			sub.BatchSize = 3
			sub.Concurrency = c.calls
			sub.Limit = c.limit
			env.Handle(sub, mesh.Handle(mesh.Route[int]{Consumer: "orders", Type: "order.paid"}, func(_ context.Context, d mesh.Delivery[int]) error { return handle(d) }))
			written := fixture.CountedEvents(aggregates * each)
			for i := range written {
				written[i].AggregateID = fmt.Sprint("O-", i%aggregates)
				if i%5 == 0 {
					written[i].Type = "order.paid"
				}
			}
			env.Relay(outbox.RelayConfig{})
			env.Write(written...)
			env.AwaitCount(outbox.StatusDispatched, len(written))
		})
	}
}

// Without the mechanism each of the events would wait 10 s.
func TestOrderedEventWithAFollowerDoesNotAwaitAFullBatch(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub := fixture.InFullBatches(100, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(context.Context, mesh.Batch[int]) error { return nil }))
	events := fixture.CountedEvents(30)
	for i := range events {
		events[i].AggregateID = "O-1"
	}
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(events...)[28].Row.ID, outbox.StatusDispatched)
}

func TestPauseHoldsTheHalvesOfASplitBatch(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		var m atomic.Pointer[mesh.Mesh]
		var paused, resumed atomic.Bool
		sub := fixture.InFullBatches(2, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: "order.created"}, func(ctx context.Context, _ mesh.Batch[int]) error {
			if !paused.Swap(true) {
				_, err := engine.Of(m.Load()).Registry.PauseSubscription(ctx, "orders", time.Now().Add(time.Hour), "")
				time.Sleep(2 * time.Second) // a pause reaches a process within 1.5 s of its last check
				return errors.Join(err, errors.New("no"))
			}
			if !resumed.Load() {
				t.Error("a handler started during the pause")
			}
			return nil
		}))
		running, _ := env.Handle(sub)
		m.Store(running)
		env.Relay(outbox.RelayConfig{})
		written := env.Write(fixture.CountedEvents(2)...)
		promtest.Await(t, engine.Of(running).Collector(), map[string]float64{
			`jetmesh_handler_batch_splits_total{subscription="orders"}`: 1, `jetmesh_handlers_running{subscription="orders"}`: 0,
		})
		resumed.Store(true)
		if _, err := engine.Of(running).Registry.ResumeSubscription(t.Context(), "orders"); err != nil {
			t.Fatal(err)
		}
		fixture.AwaitOnlyFailure(t, env, written, -1, "")
	})
}
