//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func TestSettleWaitsForDueEvents(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env, past := outboxtest.New(spy, outboxtest.Config{}), time.Now().Add(-time.Second)
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "due"), succeed))
	env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: time.Now().Add(time.Hour)})
	env.Write(mesh.Event{Consumer: "mail", Type: "due", IdempotencyKey: "taken", NotBefore: past})
	env.Write(mesh.Event{Consumer: "stock", Type: "other", IdempotencyKey: "taken"})
	for range 3 {
		id := env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: past})
		foreign := env.Write(mesh.Event{Consumer: "stock", Type: "due", NotBefore: past})
		env.Settle()
		env.RequireHandled(id)
		env.Event(foreign)
	}

	id := env.Write(mesh.Event{Consumer: "mail", Type: "due", NotBefore: time.Now().Add(time.Hour)})
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := outbox.New(nil).Write(t.Context(), tx, mesh.Event{ID: id, Consumer: "mail", Type: "due", AggregateType: "a", AggregateID: "1", Payload: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	if err := outbox.DefaultSchema.Reschedule(t.Context(), env.Pool, id, past); err != nil {
		t.Fatal(err)
	}
	env.Timeout = 100 * time.Millisecond
	spy.Fails("1 scheduled events are due", env.Settle)
}

func TestAdvanceMakesEventsDueInTheirOrder(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env := outboxtest.New(spy, outboxtest.Config{Schema: "other"})
	var mu sync.Mutex
	var got string
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d delivery) error {
		mu.Lock()
		defer mu.Unlock()
		got += d.Type
		return nil
	})
	env.Handle(sub)
	for _, e := range []struct {
		name  string
		hours time.Duration
	}{{"d", 9000}, {"c", 5}, {"b", 2}, {"a", 1}} {
		env.Write(mesh.Event{Consumer: "mail", Type: e.name, NotBefore: time.Now().Add(e.hours * time.Hour)})
	}
	for _, step := range []struct {
		by   time.Duration
		want string
	}{{0, ""}, {3 * time.Hour, "ab"}, {3 * time.Hour, "abc"}, {100 * 365 * 24 * time.Hour, "abcd"}} {
		env.Advance(step.by)
		env.Settle()
		mu.Lock()
		if got != step.want {
			t.Errorf("after another %s: handled %q, want %q", step.by, got, step.want)
		}
		mu.Unlock()
	}
	spy.Fails("negative", func() { env.Advance(-time.Second) })
}

func TestAdvanceHandlesEachEventBeforeTheNextIsDue(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"written", "scheduled", "recurring"} {
		t.Run(first, func(t *testing.T) {
			t.Parallel()
			env := outboxtest.New(t, outboxtest.Config{})
			pay := mesh.Route[int]{Consumer: "park", Type: "pay", AggregateType: "car"}
			env.Handle(
				mesh.Handle(mesh.RawRoute("park", "fine"), succeed),
				mesh.Handle(mesh.RawRoute("park", "receipt"), succeed),
				outbox.Handle(env.Outbox, pay, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
					if _, err := tx.Exec(ctx, `delete from mesh.scheduled where event_type = 'fine'`); err != nil {
						return err
					}
					_, err := env.Outbox.Write(ctx, tx, mesh.Event{Consumer: "park", Type: "receipt", AggregateType: "car", AggregateID: "1",
						Payload: []byte("1"), IdempotencyKey: "receipt", NotBefore: time.Now().Add(time.Hour)})
					return err
				}),
			)
			payment := pay.New("1", 1)
			switch first {
			case "written":
				env.Write(payment)
			case "scheduled":
				payment.NotBefore = time.Now().Add(time.Hour)
				env.Write(payment)
			case "recurring":
				env.Handle(env.Outbox.Recur(outbox.Recurring{Name: "pay", Cron: "@daily", Event: payment}))
			}
			env.Write(mesh.Event{Consumer: "park", Type: "fine", NotBefore: time.Now().Add(25 * time.Hour)})
			env.Advance(48 * time.Hour)
			env.Settle()
			var fines, receipts int
			err := env.Pool.QueryRow(t.Context(), `select count(*) filter (where event_type = 'fine'), count(*) filter (where event_type = 'receipt') from mesh.outbox`).
				Scan(&fines, &receipts)
			if err != nil || fines != 0 {
				t.Errorf("%d fines (%v), want the payment to cancel the fine", fines, err)
			}
			if receipts != 1 {
				t.Errorf("%d receipts, want 1", receipts)
			}
		})
	}
}

func TestAdvancePassesForEventsThatAreScheduledOnTheWay(t *testing.T) {
	t.Parallel()
	type step struct {
		hours time.Duration
		want  string
	}
	for name, steps := range map[string][]step{
		"one call":  {{48, "abcz"}},
		"two calls": {{23, "abc"}, {1, "abcz"}},
		"exactly":   {{5, "abc"}},
		"in parts":  {{2, "a"}, {1, "ab"}, {1, "ab"}, {1, "abc"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := outboxtest.New(t, outboxtest.Config{})
			var got atomic.Value
			got.Store("")
			env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d delivery) error {
				got.Store(got.Load().(string) + d.Type)
				next, found := map[string]string{"a": "b", "b": "c"}[d.Type]
				if !found {
					return nil
				}
				return env.Outbox.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
					_, err := env.Outbox.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: next, AggregateType: "a", AggregateID: "1",
						Payload: []byte("1"), NotBefore: time.Now().Add(2 * time.Hour)})
					return err
				})
			}))
			env.Write(mesh.Event{Consumer: "mail", Type: "a", NotBefore: time.Now().Add(time.Hour)})
			env.Write(mesh.Event{Consumer: "mail", Type: "z", NotBefore: time.Now().Add(24 * time.Hour)})
			for _, s := range steps {
				env.Advance(s.hours * time.Hour)
				if got.Load() != s.want {
					t.Errorf("after another %d hours: handled %q, want %q", s.hours, got.Load(), s.want)
				}
			}
		})
	}
}

func TestSettleLeavesHeldEventsUntilTheyAreFree(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var mended atomic.Bool
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, delivery) error {
		if !mended.Load() {
			return mesh.Permanent(errors.New("broken"))
		}
		return nil
	})
	env.Handle(sub)
	event := mesh.Event{Consumer: "mail", Type: "due"}
	head, second, third := env.Write(event), env.Write(event), env.Write(event)
	env.Settle()
	env.RequireExhausted(head, "broken")
	mended.Store(true)
	env.Replay(head)
	env.Settle()
	env.RequireHandled(second)
	env.RequireHandled(third)
	env.RequireDeadLetters(0, "mail")
}

func TestAdvanceFollowsAHandlerThatSchedulesItsNextEvent(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	next := func() mesh.Event {
		return mesh.Event{Consumer: "rent", Type: "due", AggregateType: "bike", AggregateID: "1", Payload: []byte("1"), NotBefore: time.Now().Add(24 * time.Hour)}
	}
	var runs atomic.Int64
	env.Handle(outbox.Handle(env.Outbox, mesh.RawRoute("rent", "due"), func(ctx context.Context, tx pgx.Tx, _ delivery) error {
		runs.Add(1)
		_, err := env.Outbox.Write(ctx, tx, next())
		return err
	}))
	env.Write(next())
	env.Advance(110 * 24 * time.Hour)
	if runs.Load() != 110 {
		t.Errorf("%d runs, want 110", runs.Load())
	}
}
