//go:build full

package flow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestDeadlineIsPostponedWhileTheDatabaseFails(t *testing.T) {
	for _, table := range []string{"inbox", "flow"} { // before and inside the flow's own code
		t.Run(table, func(t *testing.T) {
			w, def := newWorld(t), define(shippedStep)
			w.start(def, "A", "book")
			w.exec(`create sequence faults;
				create function fail() returns trigger language plpgsql as $$ begin perform nextval('faults'); raise disk_full; end $$;
				create trigger fail before insert or update on mesh.` + table + ` execute function fail()`)
			sub := w.runner(def).Subscription()
			sub.MaxAttempts = 1
			w.Handle(sub)
			w.fire("A")
			meshtest.Await(t, "a second delivery", func() bool { return query[int](w, `select last_value from faults`) >= 2 })
			w.exec(`drop function fail cascade`)
			w.await("A", "undone")
			w.wantHistory("A", "started awaiting timed_out undone")
		})
	}
}

func TestDoneThatKeepsFailingMakesTheFlowDead(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.exec(`create table once (n int unique deferrable initially deferred)`)
	var mended atomic.Bool
	def.MaxAttempts = 2
	orders := w.runner(def)
	orders.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[order]) error {
		err := effect(ctx, tx, f.ID, ending(f))
		switch {
		case err != nil || mended.Load():
		case f.ID == "error":
			err = errors.New("broken")
		case f.ID == "panic":
			panic("broken")
		case f.ID == "commit":
			_, err = tx.Exec(ctx, `insert into once values (1), (1)`)
		case f.ID == "connection":
			_, err = tx.Exec(ctx, `select pg_terminate_backend(pg_backend_pid())`)
		}
		return err
	}
	orders.Undone = func(context.Context, pgx.Tx, flow.Flow[order]) error { return errors.New("broken") }
	w.Handle(append(w.participants(), orders.Subscription())...)
	errorOf := map[string]string{"error": "Done: broken", "panic": "Done: panic: broken", "commit": "once_n_key", "connection": "Done: "}
	for id := range errorOf {
		w.start(def, id, "book")
	}
	w.start(def, "refused", "dear")
	for id, want := range errorOf {
		if r := w.await(id, "dead charge code_failed"); !strings.Contains(r.Error, want) {
			t.Errorf("flow %s has the error %q, want %q in it", id, r.Error, want)
		}
		w.wantEffects(id, "charge")
	}
	w.await("refused", "dead code_failed")
	w.wantCount("mesh.scheduled", 0)
	mended.Store(true)
	w.act("error", flowstate.ActionRetry)
	w.await("error", "done")
	w.wantEffects("error", "charge done(R)")
	w.wantHistory("error", "started asked replied stalled dead retry done")
}

func TestDoneThatHangsMakesTheFlowDead(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	def.MaxAttempts = 1
	orders := w.runner(def)
	orders.Done = func(ctx context.Context, _ pgx.Tx, _ flow.Flow[order]) error { <-ctx.Done(); return ctx.Err() }
	sub := orders.Subscription()
	sub.Timeout = 3 * time.Second
	sub.Backoff = mesh.Backoff{Base: time.Millisecond}
	w.Handle(append(w.participants(), sub)...)
	w.start(def, "A", "book")
	if r := w.await("A", "dead charge code_failed"); !strings.Contains(r.Error, "subscription's Timeout") {
		t.Errorf("the error is %q", r.Error)
	}
}

func TestStepThatCannotBeRunMakesTheFlowDead(t *testing.T) {
	w := newWorld(t)
	def := define(chargeStep, flow.Ask(reserve, func(o order) item {
		if o.Receipt == "panic" {
			panic("broken")
		}
		return item{strings.Repeat("x", 2<<20)}
	}))
	def.MaxAttempts = 1
	w.Handle(w.runner(def).Subscription())
	for reply, want := range map[string]string{`"panic"`: "panic: broken", `"large"`: "send reserve", `17`: "decode the answer"} {
		w.start(def, reply, "book")
		w.answer(reply, 0, flowstate.TypeReplied, reply)
		if r := w.row(reply); r.State != flowstate.Dead || !strings.Contains(r.Error, want) {
			t.Errorf("after the reply %s the flow is %s with %q, want dead with %q", reply, r.State, r.Error, want)
		}
		w.act(reply, flowstate.ActionUndo)
		w.await(reply, "undoing charge")
	}
}

func TestRefusedUndoMakesTheFlowDeadAndCanBeRetried(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, shippedStep)
	var mended atomic.Bool
	subs := w.participants()
	subs[2] = flow.HandleUndo(outbox.New(w.Pool), refund, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) error {
		if err := effect(ctx, tx, d.AggregateID, d.Type+":"+d.Data.Name); err != nil || mended.Load() {
			return err
		}
		return flow.Refused("account closed")
	})
	w.Handle(append(subs, w.runner(def).Subscription())...)
	w.start(def, "A", "book")
	w.act("A", flowstate.ActionRetry) // a repeated request has no second effect
	w.await("A", "running shipped")
	w.act("A", flowstate.ActionUndo)
	w.await("A", "dead charge undo_refused")
	mended.Store(true)
	w.act("A", flowstate.ActionRetry)
	w.await("A", "undone")
	w.wantEffects("A", "charge refund:book undone(shipped: asked)")
}

func TestUndoOlderThanTheBarrierMakesTheFlowDead(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.Handle(w.runner(def).Subscription())
	age := func(id string) {
		w.exec(`update mesh.flow set progress = jsonb_set(progress::jsonb, '{steps,0,startedAt}', to_jsonb(now() - interval '29 days'))::json
			where aggregate_id = $1`, id)
	}
	w.start(def, "unsent", "book")
	age("unsent")
	w.fire("unsent")
	w.await("unsent", "dead charge undo_too_old")
	w.wantCount("mesh.outbox where event_type = 'refund'", 0)
	w.refusesAction("unsent", flowstate.ActionRetry, "too old")

	w.start(def, "delayed", "book")
	w.act("delayed", flowstate.ActionUndo)
	age("delayed")
	w.answer("delayed", 0, flowstate.TypeUndone, `{}`)
	w.await("delayed", "dead charge undo_too_old")
}

func TestRequestOlderThanTheBarrierHasNoEffect(t *testing.T) {
	w, def := newWorld(t), define(chargeStep.Within(time.Microsecond))
	def.BarrierRetention = 2 * time.Microsecond
	w.start(def, "A", "book")
	w.Handle(w.participants()...)
	w.AwaitCount(outbox.StatusDispatched, 1)
	w.wantEffects("A", "")
}

func TestRunningFlowKeepsItsStepsAcrossADeploy(t *testing.T) {
	w, old := newWorld(t), define(reserveStep, chargeStep)
	deployed := define(shippedStep, chargeStep, reserveStep)
	w.start(old, "A", "book")
	w.Handle(append(w.participants(), w.runner(deployed).Subscription())...)
	w.await("A", "done")
	w.wantEffects("A", "reserve charge done(R)")
}

func TestFlowWithAnUnknownStepWaitsAndIsThenDead(t *testing.T) {
	w, knows, lacks := newWorld(t), define(chargeStep, shippedStep), define(chargeStep)
	_, stop := w.Handle(append(w.participants(), w.runner(knows).Subscription())...)
	w.start(knows, "A", "book")
	w.start(knows, "B", "book")
	w.await("A", "running shipped")
	w.await("B", "running shipped")
	stop()

	_, stop = w.Handle(w.runner(lacks).Subscription())
	w.ship("A")
	w.await("A", "running shipped unknown_step")
	stop()
	_, stop = w.Handle(w.runner(knows).Subscription())
	w.fire("A")
	w.await("A", "done")
	w.wantEffects("A", "charge done(RT)")
	stop()

	lacks = define(reserveStep)
	lacks.MaxAttempts = 1
	w.Handle(append(w.participants(), w.runner(lacks).Subscription())...)
	w.ship("B")
	w.await("B", "dead shipped unknown_step")
	w.act("B", flowstate.ActionUndo)   // needs none of the old steps
	w.await("B", "undone late_answer") // it was shipped
	w.wantEffects("B", "charge refund undone(shipped: asked)")
}

func TestOlderProcessKeepsTheFieldsOfANewerOne(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.start(def, "A", "book")
	w.exec(`update mesh.flow set data = '{"Item": "book", "Receipt": "", "Tracking": "", "Coupon": 12345678901234567890}'`)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	const want = `{"Coupon":12345678901234567890,"Item":"book","Receipt":"R","Tracking":""}`
	if got := string(w.await("A", "done").Data); got != want {
		t.Errorf("got the data %s, want %s", got, want)
	}
}

func TestReplyChangesAFieldThatAnotherVersionSpellsDifferently(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.start(def, "A", "book")
	w.exec(`update mesh.flow set data = '{"item": "book", "receipt": ""}'`) // by a version with JSON tags
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.await("A", "done")
	w.wantEffects("A", "charge done(R)")
}

func TestUndoPassesItsExhaustedRequestInAnOrderedParticipant(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	var mended atomic.Bool
	subs := w.participants()
	subs[3] = flow.Handle(outbox.New(w.Pool), charge, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) (string, error) {
		if !mended.Load() {
			return "", mesh.Permanent(errors.New("broken"))
		}
		return "R", effect(ctx, tx, d.AggregateID, d.Type)
	})
	m, _ := w.Handle(append(subs, w.runner(def).Subscription())...)
	w.start(def, "A", "book")
	request := query[string](w, `select id::text from mesh.outbox where event_type = 'charge'`)
	w.AwaitStatus(request, outbox.StatusFailed)
	w.fire("A")
	w.await("A", "undone")
	mended.Store(true)
	_, err := operator.Operator{DB: w.Pool, Mesh: m}.Replay(t.Context(), request, operator.Action{By: "ada"})
	w.check(err)
	w.AwaitStatus(request, outbox.StatusDispatched)
	w.wantEffects("A", "undone(charge: no answer within 1h0m0s)")
}

func TestErasedFlowKeepsNoData(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, shippedStep)
	w.Handle(w.runner(def).Subscription())
	w.start(def, "finished", "secret")
	w.answer("finished", 0, flowstate.TypeRefused, `{"reason": "secret"}`)
	w.start(def, "running", "secret")
	w.ship("running")
	meshtest.Await(t, "the event to be kept", func() bool { return w.row("running").Steps[1].Answer != nil })
	w.act("finished", flowstate.ActionErase)
	w.act("running", flowstate.ActionErase)
	w.answer("running", 0, flowstate.TypeRefused, `{"reason": "secret"}`)
	w.wantCount(`mesh.flow f where f::text ~ 'secret|payload'`, 0)
	w.await("running", "dead charge erased")
	w.refusesAction("running", flowstate.ActionUndo, "erased")
	w.fire("finished")
	w.await("finished", "")
}

// After a failover that loses commits, NATS may still hold a timer whose number the flow has since used again.
func TestTimerThatAFailoverLostChangesNothing(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.start(def, "A", "book")
	w.Handle(w.runner(def).Subscription())
	row := w.row("A")
	w.deliver(answer(row.ID, flowstate.TypeTimer, "", fmt.Sprintf(`{"timer":%d}`, row.Timer)))
	w.wantHistory("A", "started asked")
}
