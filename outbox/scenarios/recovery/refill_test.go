//go:build full

package recovery

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The events are from before the tap's start, and fill several batches.
func TestRefillGivesTheEventsOfASpanToTheTapAlone(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var mu sync.Mutex
	got := map[string]mesh.Delivery[[]byte]{}
	calls := 0
	tap := mesh.Tap("hooks", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		mu.Lock()
		defer mu.Unlock()
		got[d.ID] = d
		calls++
		return nil
	}))
	tap.Start.New = true
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }),
		mesh.Handle(mesh.RawRoute("stock", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	const n = 430
	var ids []string
	for range n / 10 {
		var events []mesh.Event
		for range 10 {
			ev := meshtest.Event("orders")
			ev.Headers = map[string]string{"x-shop": "é"}
			ev.MaxRetries = 5
			events = append(events, ev)
		}
		for _, w := range env.Write(events...) {
			ids = append(ids, w.Row.ID)
		}
	}
	env.Write(meshtest.Event("stock"))
	env.AwaitCount(outbox.StatusDispatched, n+1)
	exec(t, env, `update mesh.outbox set published_at = published_at - interval '1 minute'`) // beyond the allowance for clocks
	m, _ := env.Handle(tap)
	requireNoError(t, engine.Of(m).WaitStarted(t.Context()))
	from, to := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	early, late, purged := ids[0], ids[1], ids[2]
	for statement, id := range map[string]string{
		`update mesh.outbox set published_at = now() - interval '2 hours', created_at = now() - interval '2 hours' where id = $1`: early,
		`update mesh.outbox set created_at = now() + interval '2 hours' where id = $1`:                                            late,
		`update mesh.outbox set payload = '' where id = $1`:                                                                       purged,
	} {
		if _, err := env.Pool.Exec(t.Context(), statement, id); err != nil {
			t.Fatal(err)
		}
	}
	before, _ := env.Row(ids[4])

	op := fixture.Operator(env, m)
	done, err := op.Refill(t.Context(), "hooks", "orders", from, to, operator.RefillOptions{})
	if want := (operator.Refilled{Published: n - 3, Missing: 1}); err != nil || done != want {
		t.Errorf("%+v, want %+v: %v", done, want, err)
	}
	env.AwaitCount(outbox.StatusDispatched, n+1+n-3)
	mu.Lock()
	defer mu.Unlock()
	for _, id := range []string{early, late, purged} {
		if _, ok := got[id]; ok {
			t.Errorf("event %s was handled", id)
		}
	}
	d := got[ids[4]]
	if calls != n-3 || d.Headers["x-shop"] != "é" || string(d.Payload) != string(before.Payload) || d.IdempotencyKey != before.IdempotencyKey || !d.Time.Equal(before.Time) || d.Source == "" {
		t.Errorf("%d calls, one with %+v; want all but 3 events, each as written and with a source", calls, d.Event)
	}
	after, attempts := env.Row(ids[4])
	if diff := cmp.Diff(before, after); diff != "" || len(attempts) > 0 {
		t.Errorf("the row was changed: %s%v", diff, attempts)
	}
}

// The database of an owner was restored from a backup: it gets again what it had handled, and nothing else.
func TestRefillGivesAnOwnerWhatItHadHandled(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	var ran fixture.Runs
	m, _ := env.Handle(fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		switch n := ran.Add(d.ID); {
		case d.AggregateID == "late" && n == 1:
			return errors.New("not yet")
		case d.AggregateID == "never", d.AggregateID == "once" && n == 2:
			return mesh.Permanent(errors.New("sold out"))
		}
		return fixture.Effect(ctx, tx, d)
	})))
	write := func(aggregate string) string {
		e := meshtest.Event("orders")
		e.AggregateID = aggregate
		return env.Write(e)[0].Row.ID
	}
	first, late, never, marked, once := write("O-1"), write("late"), write("never"), write("never"), write("once")
	env.AwaitStatus(first, outbox.StatusDispatched)
	env.AwaitStatus(late, outbox.StatusDispatched)
	env.AwaitStatus(once, outbox.StatusDispatched)
	env.AwaitStatus(never, outbox.StatusFailed)
	env.AwaitStatus(marked, outbox.StatusFailed)
	if _, err := fixture.Operator(env, m).Dispatch(t.Context(), marked, operator.Action{By: "ann"}); err != nil {
		t.Fatal(err)
	}
	kept := write("O-2")
	env.AwaitStatus(kept, outbox.StatusDispatched)
	before, _ := env.Row(late)
	exec(t, env, `delete from effect where event <> $1`, kept)
	exec(t, env, `delete from mesh.inbox where event_id <> $1`, kept)

	done, err := fixture.Operator(env, m).Refill(t.Context(), "orders", "orders", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{})
	if want := (operator.Refilled{Published: 4}); err != nil || done != want {
		t.Errorf("%+v, want %+v: %v", done, want, err)
	}
	fixture.AwaitAcked(t, env, "orders", fixture.EventsInfo(t, env.NC).State.LastSeq) // its lag is counted a moment after a message is stored
	for id, want := range map[string][2]int{first: {1, 2}, late: {1, 3}, kept: {1, 1}, never: {0, 1}, marked: {0, 1}} {
		if got := [2]int{fixture.EffectsOf(t, env, id), ran.Count(id)}; got != want {
			t.Errorf("event %s has effects and runs %v, want %v", id, got, want)
		}
	}
	if after, _ := env.Row(late); cmp.Diff(before, after) != "" {
		t.Errorf("the row was changed: %s", cmp.Diff(before, after))
	}

	// One that fails this time is failed, and can be replayed.
	if row := env.AwaitStatus(once, outbox.StatusFailed); row.ErrorMessage != "sold out" || row.Generation != 1 || row.NextRetryAt != nil {
		t.Errorf("row %+v; want it exhausted in generation 1 with the error 'sold out'", row)
	}
	if _, err := fixture.Operator(env, m).Replay(t.Context(), once, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(once, outbox.StatusDispatched)
	if got := [2]int{fixture.EffectsOf(t, env, once), ran.Count(once)}; got != [2]int{1, 3} {
		t.Errorf("after the replay it has effects and runs %v", got)
	}
}

func TestOnlyTheCopyFollowsATapsDecision(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	fail := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(time.Hour, errors.New("down"))
	})
	m, _ := env.Handle(fail, mesh.Tap("hooks", fail))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitCount(outbox.StatusFailed, 2)
	copyID := taps.CopyID(uuid.MustParse(id), "hooks-on-orders").String()

	// As an operator does who ends between record and row.
	var rec *meshtype.Record
	var revision uint64
	meshtest.Await(t, "the record", func() (ok bool) {
		var err error
		rec, revision, err = engine.Of(m).Ledger.Record(t.Context(), "hooks", copyID)
		return err == nil && rec != nil && rec.RetryCount > 0
	})
	rec.Generation = 1
	rec.Status = meshtype.RecordSkipped
	rec.UpdatedAt = time.Now().Add(-time.Minute)
	requireNoError(t, engine.Of(m).Ledger.Decide(t.Context(), rec, revision))
	env.AwaitStatus(copyID, outbox.StatusSkipped)
	if row, _ := env.Row(id); row.Status != outbox.StatusFailed || row.Generation != 0 {
		t.Errorf("the original is %s, generation %d", row.Status, row.Generation)
	}
}
