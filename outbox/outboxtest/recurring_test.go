//go:build full

package outboxtest_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func TestAdvanceMakesEachOccurrence(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	due := mesh.Topic[struct{}]{Type: "report.due", AggregateType: "report"}
	var reports atomic.Int64
	env.Handle(
		env.Outbox.Recur(outbox.Recurring{Name: "nightly", Cron: "0 3 * * *", Event: due.New("sales", struct{}{})}),
		mesh.Handle(due.Subscriber("reports", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[struct{}]) error {
			reports.Add(1)
			if d.Time.UTC().Hour() != 3 {
				t.Errorf("an event stands for %s", d.Time)
			}
			return nil
		}),
	)
	for _, step := range [][2]int64{{3, 3}, {1, 4}} {
		env.Advance(time.Duration(step[0]) * 24 * time.Hour)
		env.Settle()
		if reports.Load() != step[1] {
			t.Errorf("%d reports, want %d", reports.Load(), step[1])
		}
	}
}

func TestAdvanceHandlesEachOccurrenceBeforeTheNext(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	rate := mesh.Route[int]{Consumer: "bank", Type: "rate", AggregateType: "loan"}
	sweep := mesh.Route[int]{Consumer: "bank", Type: "sweep", AggregateType: "loan"}
	var rates, sweeps atomic.Int64
	env.Handle(
		env.Outbox.Recur(outbox.Recurring{Name: "sweep", Cron: "0 3 * * *", SkipUnsettled: true, Event: sweep.New("1", 0)}),
		mesh.Handle(sweep, func(context.Context, mesh.Delivery[int]) error { sweeps.Add(1); return nil }),
		outbox.Handle(env.Outbox, rate, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) (err error) {
			if rates.Add(1) == 3 {
				_, err = env.Outbox.RemoveRecurring(ctx, tx, "rate")
			}
			return err
		}),
	)
	err := env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return env.Outbox.SetRecurring(ctx, tx, outbox.Recurring{Name: "rate", Cron: "0 4 * * *", Event: rate.New("1", 0)})
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Advance(7 * 24 * time.Hour)
	if rates.Load() != 3 || sweeps.Load() != 7 {
		t.Errorf("%d rates and %d sweeps, want 3 and 7", rates.Load(), sweeps.Load())
	}
}

func TestAdvanceEndsDespiteAFrequentSchedule(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	tick := mesh.Route[int]{Consumer: "clock", Type: "tick", AggregateType: "clock"}
	env.Handle(
		env.Outbox.Recur(outbox.Recurring{Name: "tick", Every: time.Minute, SkipUnsettled: true, Event: tick.New("1", 0)}),
		mesh.Handle(mesh.RawRoute("clock", mesh.AnyType), succeed),
	)
	id := env.Write(mesh.Event{Consumer: "clock", Type: "alarm", NotBefore: time.Now().Add(48 * time.Hour)})
	env.Advance(72 * time.Hour)
	env.RequireHandled(id)
	var ticks int
	if err := env.Pool.QueryRow(t.Context(), `select count(*) from mesh.outbox where event_type = 'tick'`).Scan(&ticks); err != nil || ticks < 100 || ticks > 1000 {
		t.Errorf("%d ticks (%v), want the first hundred, and most others skipped", ticks, err)
	}
}

func TestSchedulesShareTheAdvancedCalendar(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(mesh.Handle(mesh.RawRoute("clock", mesh.AnyType), succeed))
	inTx := func(do func(context.Context, pgx.Tx) error) {
		if err := env.Outbox.InTx(t.Context(), do); err != nil {
			t.Fatal(err)
		}
	}
	set := func(name string) {
		tick := mesh.Route[int]{Consumer: "clock", Type: name, AggregateType: "clock"}
		inTx(func(ctx context.Context, tx pgx.Tx) error {
			return env.Outbox.SetRecurring(ctx, tx, outbox.Recurring{Name: name, Cron: fmt.Sprintf("0 %d * * *", (time.Now().UTC().Hour()+12)%24), Event: tick.New("1", 0)})
		})
	}
	set("again")
	set("steady")
	env.Advance(72 * time.Hour)
	inTx(func(ctx context.Context, tx pgx.Tx) error {
		_, err := env.Outbox.RemoveRecurring(ctx, tx, "again")
		return err
	})
	set("again")
	set("late")
	env.Advance(72 * time.Hour)
	var again, late int
	var sameDay bool
	err := env.Pool.QueryRow(t.Context(), `select count(*) filter (where event_type = 'again'), count(*) filter (where event_type = 'late'),
		(select max(last_at) - min(last_at) < '1 day' from mesh.recurring) from mesh.outbox`).Scan(&again, &late, &sameDay)
	if err != nil || again != 6 || late != 3 || !sameDay {
		t.Errorf("%d and %d events, ending on the same day: %t (%v); want 6 and 3, true", again, late, sameDay, err)
	}
}
