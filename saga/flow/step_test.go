//go:build full

package flow_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

var (
	lost     = mesh.Topic[parcel]{Type: "lost", AggregateType: "order"}
	lostStep = flow.Await[order](lost).Check(func(_ order, p parcel) error { return flow.Refused("lost " + p.Tracking) })
)

// publish publishes an event, and waits until the flow's handler has had it.
func (w *world) publish(e mesh.Event) {
	w.t.Helper()
	const handled = `select count(*) from mesh.outbox where event_type = $1 and status = 'dispatched'`
	before := query[int](w, handled, e.Type)
	w.check(w.inTx(func(tx pgx.Tx) error { _, err := outbox.New(nil).Publish(w.Context(), tx, e); return err }))
	w.awaitRows("mesh.outbox where event_type = '"+e.Type+"' and status = 'dispatched'", before+1)
}

func (w *world) cancel(def flow.Definition[order], id string) (answer error) {
	w.t.Helper()
	w.check(w.inTx(func(tx pgx.Tx) error {
		answer = w.runner(def).Cancel(w.Context(), tx, id, "changed my mind")
		return nil
	}))
	return answer
}

func TestCancelUndoesAFlowOrSaysThatItIsTooLate(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, shippedStep)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "book")
	w.start(def, "B", "book")
	w.await("A", "running shipped")
	_ = w.inTx(func(tx pgx.Tx) error {
		w.check(w.runner(def).Cancel(t.Context(), tx, "B", "rolled back"))
		return errors.New("roll back")
	})
	w.check(w.cancel(def, "A"))
	w.await("A", "undone")
	w.check(w.cancel(def, "A"))
	w.wantEffects("A", "charge refund undone(shipped: changed my mind)")
	if f, err := w.runner(def).Get(t.Context(), "A"); err != nil || !f.Cause.Cancelled {
		t.Errorf("got %+v, %v, want a cancelled flow", f.Cause, err)
	}
	w.ship("B")
	w.await("B", "done")
	if late, absent := w.cancel(def, "B"), w.cancel(def, "C"); !errors.Is(late, flow.ErrTooLate) || !errors.Is(absent, flow.ErrNotFound) {
		t.Errorf("got %v and %v, want ErrTooLate and ErrNotFound", late, absent)
	}
}

func TestFirstOfSeveralEventsEndsOrRefusesTheStep(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, shippedStep.Or(lostStep))
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	for _, id := range []string{"A", "B", "C"} {
		w.start(def, id, "book")
		w.await(id, "running shipped")
	}
	w.publish(shipped.New("A", parcel{"T"}))
	w.await("A", "done")
	w.publish(lost.New("B", parcel{"T"}))
	w.await("B", "undone")
	w.wantEffects("B", "charge refund undone(shipped: lost T)")

	w.fire("C")
	w.await("C", "undone")
	w.publish(lost.New("C", parcel{"T"})) // it agrees with the result
	w.await("C", "undone")
	w.publish(lost.New("A", parcel{"T"}))
	w.await("A", "done late_answer")
	w.publish(shipped.New("B", parcel{"T"}))
	w.await("B", "undone late_answer")
}

func TestOptionalStepRunsOnlyIfTheDataSaysSo(t *testing.T) {
	costs := func(o order) bool { return o.Item != "free" }
	w, def := newWorld(t), define(chargeStep.If(costs), shippedStep.If(costs), flow.Sleep[order](time.Hour).If(costs))
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "free")
	w.await("A", "done")
	w.wantEffects("A", "done()")
	w.start(def, "B", "book")
	w.ship("B")
	w.await("B", "running sleep")
	w.fire("B")
	w.await("B", "done")
	w.wantEffects("B", "charge done(RT)")
}

func TestDeadlinesComeFromTheData(t *testing.T) {
	due := func(o order) time.Time { at, _ := time.Parse(time.RFC3339, o.Item); return at }
	w, def := newWorld(t), define(flow.Sleep[order](0).Until(due), chargeStep.Until(due))
	w.Handle(w.runner(def).Subscription())
	at := time.Now().Add(50 * time.Hour).Truncate(time.Second).UTC()
	w.start(def, "A", at.Format(time.RFC3339))
	w.act("A", flowstate.ActionRetry)
	for _, step := range []string{"sleep", "charge"} {
		if r := w.await("A", "running "+step); !r.DueAt.Equal(at) {
			t.Errorf("%s is due at %s, want %s", step, r.DueAt, at)
		}
		w.fire("A")
	}
	w.await("A", "undoing charge")
	w.start(def, "B", "no time")
	if r := w.await("B", "running charge"); r.DueAt.Sub(r.Since) != flow.DefaultWithin {
		t.Errorf("without a time the step has %s, want the default", r.DueAt.Sub(r.Since))
	}
	w.start(def, "C", "2020-01-01T00:00:00Z")
	w.await("C", "undone")
	w.wantCount("mesh.outbox where aggregate_id = 'C'", 0)
}

func TestNothingIsUndoneAfterThePointOfNoReturn(t *testing.T) {
	invoice := flow.Request[item, flow.None]{Consumer: "books", Type: "invoice"}
	w, def := newWorld(t), define(chargeStep, flow.NoReturn[order](), shippedStep, flow.Ask(invoice, itemOf))
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "book")
	w.await("A", "running shipped")
	if err := w.cancel(def, "A"); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("Cancel returned %v, want ErrTooLate", err)
	}
	w.fire("A")
	w.await("A", "dead shipped no_return")
	w.refusesAction("A", flowstate.ActionUndo, "point of no return")
	w.ship("A")
	w.await("A", "running invoice")

	calls := 0
	w.Handle(flow.Handle(outbox.New(w.Pool), invoice, func(context.Context, pgx.Tx, mesh.Delivery[item]) (flow.None, error) {
		calls++
		if calls == 1 {
			return flow.None{}, flow.Refused("no address")
		}
		return flow.None{}, nil
	}))
	w.await("A", "dead invoice no_return")
	w.act("A", flowstate.ActionRetry)
	w.await("A", "done")
	w.wantEffects("A", "charge done(RT)")
}

func TestMistakesInTheNewStepsAreNamed(t *testing.T) {
	w := newWorld(t)
	for want, steps := range map[string][]flow.Step[order]{
		"must be an Await":       {shippedStep.Or(chargeStep)},
		"not on the argument":    {shippedStep.Or(lostStep.Within(time.Hour))},
		"UndoInLate on the step": {shippedStep.Or(lostStep.UndoInLate())},
		"awaits shipped twice":   {shippedStep.Or(shippedStep)},
		"duration of Sleep":      {flow.Sleep[order](0)},
	} {
		err := w.inTx(func(tx pgx.Tx) error { return w.runner(define(steps...)).Start(t.Context(), tx, "A", order{}) })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
