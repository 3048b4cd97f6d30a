//go:build full

package flow_test

import (
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type appointment struct {
	At   time.Time
	Note string
}

func TestDeadlineFollowsAnUpdate(t *testing.T) {
	w := newWorld(t)
	at := func(a appointment) time.Time { return a.At }
	r := flow.New(outbox.New(w.Pool), flow.Definition[appointment]{Name: "order", Steps: []flow.Step[appointment]{
		flow.Ask(charge, func(a appointment) item { return item{a.Note} }).Undo(refund).Until(at).Within(3 * time.Hour),
	}})
	w.Handle(r.Subscription())
	update := func(id string, change func(*appointment)) (err error) {
		w.check(w.inTx(func(tx pgx.Tx) error { // a refusal leaves it usable
			err = r.Update(t.Context(), tx, id, change)
			return nil
		}))
		return err
	}
	move := func(to time.Time) error { return update("A", func(a *appointment) { a.At = to }) }
	wantDeadline := func(want time.Time) {
		t.Helper()
		scheduled := query[[]time.Time](w, `select array_agg(not_before) from mesh.scheduled`)
		if due := w.row("A").DueAt; !due.Equal(want) || len(scheduled) != 1 || !scheduled[0].Equal(want) {
			t.Errorf("the flow is due at %s with the timers %v, want %s", due, scheduled, want)
		}
	}
	now := time.Now().Truncate(time.Second)
	begin(w, r, "A", appointment{At: now.Add(time.Hour), Note: "first"})
	w.exec(`update mesh.flow set data = (data::jsonb || '{"Newer": 1}')::json`)
	first := w.row("A")

	w.check(move(now.Add(48 * time.Hour)))
	wantDeadline(now.Add(48 * time.Hour))
	oldTimer := answer(first.ID, flowstate.TypeTimer, "", `{"timer":1}`) // as if it had fired just before
	oldTimer.ID = first.TimerID
	w.deliver(oldTimer)
	w.await("A", "running charge")

	timer := w.row("A").TimerID
	w.check(update("A", func(a *appointment) { a.Note = "second" }))
	if got := w.row("A"); got.TimerID != timer || string(got.Steps[0].Request) != `{"Name":"first"}` {
		t.Errorf("got the timer %s and the request %s after a change of another field", got.TimerID, got.Steps[0].Request)
	}
	w.wantCount(`mesh.flow where data ->> 'Note' = 'second' and data ->> 'Newer' = '1'`, 1)
	w.wantCount(`mesh.outbox where consumer = 'bank'`, 1)

	if err := move(now.AddDate(0, 0, 29)); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("got %v for a deadline beyond BarrierRetention, want ErrTooLate", err)
	}
	wantDeadline(now.Add(48 * time.Hour))
	w.check(move(now.AddDate(0, 0, 27)))
	w.check(move(time.Time{}))
	wantDeadline(first.Steps[0].StartedAt.Add(3 * time.Hour))

	w.check(move(now.Add(-time.Hour)))
	w.await("A", "undoing charge")
	if err := move(now.Add(time.Hour)); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("got %v for a flow that is being undone, want ErrTooLate", err)
	}
	if err := update("B", func(*appointment) {}); !errors.Is(err, flow.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestFlowThatAlreadyWaitsBeyondItsBarrierCanMove(t *testing.T) {
	w := newWorld(t)
	r := flow.New(outbox.New(w.Pool), flow.Definition[appointment]{Name: "order", Steps: []flow.Step[appointment]{
		flow.Ask(charge, func(appointment) item { return item{} }).Undo(refund).Until(func(a appointment) time.Time { return a.At }),
	}})
	begin(w, r, "A", appointment{At: time.Now().AddDate(0, 2, 0)})
	to := time.Now().AddDate(0, 3, 0).Truncate(time.Second)
	w.check(w.inTx(func(tx pgx.Tx) error { return r.Update(t.Context(), tx, "A", func(a *appointment) { a.At = to }) }))
	if due := w.row("A").DueAt; !due.Equal(to) {
		t.Errorf("the flow is due at %s, want %s", due, to)
	}
}
