//go:build full

package flow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// paying returns a runner whose flows wait for the parcel, and then record their data.
func paying[S any](w *world, convert func(json.RawMessage) (S, error)) flow.Runner[S, pgx.Tx] {
	r := flow.New(outbox.New(w.Pool), flow.Definition[S]{Name: "order", MaxAttempts: 1, Convert: convert, Steps: []flow.Step[S]{flow.Await[S](shipped)}})
	r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[S]) error {
		return effect(ctx, tx, f.ID, fmt.Sprint(f.Data))
	}
	return r
}

func TestFlowWhoseFieldWasRenamedWaitsForAConversion(t *testing.T) {
	type before struct {
		Cents int    `json:"cents"`
		Note  string `json:"note,omitempty"`
	}
	type renamed struct {
		Cents int `json:"amount,omitempty"`
	}
	w := newWorld(t)
	w.check(w.inTx(func(tx pgx.Tx) error { return paying[before](w, nil).Start(t.Context(), tx, "A", before{Cents: 100}) }))
	_, stop := w.Handle(paying[renamed](w, nil).Subscription())
	w.ship("A")
	if r := w.await("A", "dead shipped data_changed"); !strings.Contains(r.Error, `"cents"`) || !strings.Contains(r.Error, `"amount"`) {
		t.Errorf("got the error %q, want both fields", r.Error)
	}
	if _, err := paying[renamed](w, nil).Get(t.Context(), "A"); err == nil {
		t.Error("Get returned data without its amount")
	}
	stop()
	w.Handle(paying(w, func(stored json.RawMessage) (renamed, error) {
		var old before
		err := json.Unmarshal(stored, &old)
		return renamed{old.Cents}, err
	}).Subscription())
	w.act("A", flowstate.ActionRetry)
	w.await("A", "done")
	w.wantEffects("A", "{100}")
}

func TestOnlyAddingOrOnlyRemovingFieldsKeepsWorking(t *testing.T) {
	type small struct {
		Note string `json:"note,omitempty"`
	}
	type large struct {
		Note  string `json:"note,omitempty"`
		Cents int
	}
	t.Run("added", func(t *testing.T) { startAndFinish[small, large](newWorld(t), small{"n"}, "{n 0}") })
	t.Run("removed", func(t *testing.T) { startAndFinish[large, small](newWorld(t), large{Cents: 1}, "{}") })
}

func startAndFinish[Before, After any](w *world, data Before, want string) {
	w.check(w.inTx(func(tx pgx.Tx) error { return paying[Before](w, nil).Start(w.Context(), tx, "A", data) }))
	w.Handle(paying[After](w, nil).Subscription())
	w.ship("A")
	w.await("A", "done")
	w.wantEffects("A", want)
}

// holding runs a bank that holds each charge until a person answers.
func (w *world) holding(def flow.Definition[order], id string) flow.Caller {
	callers := make(chan flow.Caller, 1)
	w.Handle(w.runner(def).Subscription(), w.participants()[2], flow.Handle(outbox.New(w.Pool), charge, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) (string, error) {
		c, _ := flow.CallerOf(d)
		callers <- c
		return "", errors.Join(effect(ctx, tx, id, "hold"), flow.ErrReplyLater)
	}))
	w.start(def, id, "book")
	w.awaitRows("effect", 1)
	return <-callers
}

func (w *world) answerLater(c flow.Caller, reply any) error {
	return w.inTx(func(tx pgx.Tx) error { return flow.Answer(w.Context(), outbox.New(nil), tx, c, reply) })
}

func TestAnswerAfterTheUndoIsTooLate(t *testing.T) {
	w := newWorld(t)
	c := w.holding(define(chargeStep), "A")
	w.fire("A")
	w.await("A", "undone")
	for _, reply := range []any{flow.Refused("no"), "R"} {
		if err := w.answerLater(c, reply); !errors.Is(err, flow.ErrTooLate) {
			t.Errorf("%v: got %v, want ErrTooLate", reply, err)
		}
	}
}

func TestUndoWaitsForAnOpenAnswerAndNoRefusalFollowsAReply(t *testing.T) {
	w := newWorld(t)
	c := w.holding(define(chargeStep, shippedStep), "A")
	w.check(w.inTx(func(tx pgx.Tx) error {
		w.check(flow.Answer(t.Context(), outbox.New(nil), tx, c, "R"))
		w.fire("A")
		w.awaitRows("pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'", 1)
		return effect(t.Context(), tx, "A", "capture")
	}))
	w.await("A", "undone")
	w.wantEffects("A", "hold capture refund undone(charge: no answer within 1h0m0s)")

	c.Key = uuid.NewString() + "/1"
	w.check(w.answerLater(c, "R"))
	if err := w.answerLater(c, flow.Refused("no")); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("a refusal after a reply: got %v, want ErrTooLate", err)
	}
}

func TestLateEventFlagsTheFlowUntilAnOperatorResolvesIt(t *testing.T) {
	w, def := newWorld(t), define(flow.Ask(charge, itemOf), shippedStep)
	w.Handle(w.runner(def).Subscription())
	w.start(def, "A", "book")
	w.start(def, "B", "book")
	w.publish(shipped.New("B", parcel{"T"})) // it is kept, and the flow never gets to it
	w.fire("A")
	w.fire("B")
	w.await("A", "undone")
	w.answer("A", 0, flowstate.TypeReplied, `"R"`)
	for _, id := range []string{"A", "B"} {
		if r := w.await(id, "undone late_answer"); r.TimerID != "" {
			t.Errorf("flow %s would be purged", id)
		}
	}
	if sum, err := w.store.Summary(t.Context()); err != nil || len(sum.Groups) != 1 || sum.Groups[0].Text() != "2 flows of order are flagged" {
		t.Errorf("got %+v, %v, want two flagged flows", sum.Groups, err)
	}
	w.act("A", flowstate.ActionResolve)
	w.await("A", "undone")
	w.fire("A")
	w.await("A", "")
}

func TestLateIsCalledOnceForEachEventAndRetried(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	def.MaxAttempts = 1
	r, calls := w.runner(def), 0
	r.Late = func(ctx context.Context, tx pgx.Tx, f flow.Flow[order], l flow.Late) error {
		p, err := shipped.Decode(l.Event)
		calls++
		if calls == 1 {
			err = errors.New("not now")
		}
		return errors.Join(err, effect(ctx, tx, f.ID, fmt.Sprintf("late(%s %s %s)", f.State, l.Step, p.Tracking)))
	}
	w.Handle(r.Subscription())
	w.start(def, "A", "book")
	w.fire("A")
	w.await("A", "undone")
	w.publish(shipped.New("A", parcel{"T"}))
	w.await("A", "dead code_failed")
	w.act("A", flowstate.ActionRetry)
	w.await("A", "undone")
	w.publish(shipped.New("A", parcel{"U"}))
	w.wantEffects("A", "undone(shipped: no answer within 1h0m0s) late(undone shipped T) late(undone shipped U)")
}

func TestSuccessOfARefusedStepIsUndone(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "dear")
	key := w.await("A", "undone").Steps[0].Key
	w.exec(`delete from mesh.barrier`) // a restored participant, which now accepts the request
	w.exec(`select mesh.flow_barrier($1, 'forward')`, key)
	w.answer("A", 0, flowstate.TypeReplied, `"R"`)
	w.await("A", "undone")
	w.wantEffects("A", "undone(charge: no funds) refund")
}

func TestFlowTakesOnlyItsOwnEventsAndEachOnce(t *testing.T) {
	w, def := newWorld(t), define(shippedStep, shippedStep.Named("again"))
	w.Handle(w.runner(def).Subscription())
	w.start(def, "other", "book")
	w.publish(shipped.New("A", parcel{"before"}))
	w.start(def, "A", "book")
	w.awaitRows("mesh.outbox where event_type = 'flow.kept' and status = 'dispatched'", 1)
	ofReturn := shipped.New("A", parcel{"return"})
	ofReturn.AggregateType = "return"
	w.publish(ofReturn)
	w.await("A", "running shipped")
	for range 2 { // as a rebuild copies it
		copied, id := shipped.New("A", parcel{"T"}), ""
		const write = `select mesh.write('flow-order', $1, $2, 'A', $3::text, headers => '{"jetmesh-event-id": "01900000-0000-7000-8000-000000000000"}') ->> 'id'`
		w.check(w.Pool.QueryRow(t.Context(), write, copied.Type, copied.AggregateType, string(copied.Payload)).Scan(&id))
		w.AwaitStatus(id, outbox.StatusDispatched)
	}
	w.await("A", "running again")
	w.wantHistory("A", "started awaiting foreign foreign arrived awaiting duplicate")
}

func TestEventThatCommitsWhileStartIsOpenCounts(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	w.Handle(w.runner(def).Subscription())
	w.check(w.inTx(func(tx pgx.Tx) error {
		w.check(w.runner(def).Start(t.Context(), tx, "A", order{}))
		for _, id := range []string{"A", "B", "C"} {
			w.publish(shipped.New(id, parcel{"T"}))
		}
		return w.runner(def).Start(t.Context(), tx, "B", order{})
	}))
	w.await("A", "done")
	w.await("B", "done")
	w.wantCount("mesh.flow_kept", 1)
}

func TestRetryGetsTheAnswerAgain(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.Handle(w.participants()...)
	m := w.NewMesh()
	for id, item := range map[string]string{"A": "book", "B": "dear"} {
		w.start(def, id, item)
		const answers = `mesh.outbox where consumer = 'flow-order' and status <> 'skipped' and event_type <> 'flow.skipped'`
		w.awaitRows(answers, 1)
		_, err := operator.Operator{DB: w.Pool, Mesh: m}.Skip(t.Context(), query[string](w, `select id::text from `+answers), operator.Action{})
		w.check(err)
	}
	w.Handle(w.runner(def).Subscription())
	w.act("A", flowstate.ActionRetry)
	w.act("B", flowstate.ActionRetry)
	w.await("A", "done")
	w.await("B", "undone")
	w.wantEffects("A", "charge done(R)")
	w.wantEffects("B", "undone(charge: no funds)")
}

func TestFieldThatIsRenamedWhileEmptyIsNoticed(t *testing.T) {
	type plain struct {
		Amount int `json:"amount"`
	}
	type omitted struct {
		Amount int `json:"amount,omitempty"`
	}
	t.Run("stored", func(t *testing.T) { quoteByTheOldName[plain](newWorld(t)) })
	t.Run("omitted", func(t *testing.T) { quoteByTheOldName[omitted](newWorld(t)) })
}

// quoteByTheOldName lets the earlier code fill in the price of a flow that the later code starts and ends.
func quoteByTheOldName[New any](w *world) {
	type old struct{ Cents int }
	box := outbox.New(w.Pool)
	before := flow.New(box, flow.Definition[old]{Name: "order", Steps: []flow.Step[old]{
		flow.Await[old](lost).Apply(func(o *old, _ parcel) { o.Cents = 100 }), flow.Await[old](shipped)}})
	after := flow.New(box, flow.Definition[New]{Name: "order", MaxAttempts: 1, Steps: []flow.Step[New]{flow.Await[New](lost), flow.Await[New](shipped)}})
	w.check(w.inTx(func(tx pgx.Tx) error { return after.Start(w.Context(), tx, "A", *new(New)) }))
	_, stop := w.Handle(before.Subscription())
	w.publish(lost.New("A", parcel{}))
	stop()
	w.Handle(after.Subscription())
	w.publish(shipped.New("A", parcel{}))
	if r := w.row("A"); r.Problem != flowstate.DataChanged {
		w.t.Errorf("the flow is %s with %s, want it stopped", r.State, r.Data)
	}
}

// Each of these histories ends with an effect that the flow has not accounted for.
func TestEffectThatTheFlowHasNotSettledIsFlagged(t *testing.T) {
	for name, history := range map[string]func(w *world, key string){
		"only a repeat tells of it": func(w *world, key string) {
			w.fire("A")
			w.await("A", "undoing reserve")
			repeat := answer("A", flowstate.TypeReplied, key, `"R"`)
			repeat.Headers[flowstate.HeaderRepeat] = "true"
			w.deliver(repeat)
			w.answer("A", 0, flowstate.TypeUndone, `{}`)
		},
		"it came before the request": func(w *world, _ string) {
			w.answer("A", 1, flowstate.TypeRefused, `{}`)
			w.answer("A", 0, flowstate.TypeUndone, `{}`)
		},
		"an operator closes the flow": func(w *world, key string) {
			w.fire("A")
			w.await("A", "undoing reserve")
			w.answer("A", 0, flowstate.TypeUndoRefused, `{}`)
			w.deliver(answer("A", flowstate.TypeReplied, key, `"R"`))
			w.act("A", flowstate.ActionResolve)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, def := newWorld(t), define(reserveStep, flow.Ask(charge, itemOf))
			w.Handle(w.runner(def).Subscription())
			w.start(def, "A", "book")
			key := w.row("A").ID + "/2"
			if name == "it came before the request" { // as after a failover
				w.deliver(answer("A", flowstate.TypeReplied, key, `"R"`))
			}
			w.answer("A", 0, flowstate.TypeReplied, `{}`)
			history(w, key)
			if r := w.row("A"); !r.Flagged() {
				t.Errorf("the flow is %s after %s, want it flagged", r.State, kinds(r.History))
			}
		})
	}
}

func TestFailoverUndoesAHoldWhoseRefusalIsLost(t *testing.T) {
	w := newWorld(t)
	w.check(w.answerLater(w.holding(define(chargeStep), "A"), flow.Refused("no")))
	w.await("A", "undone")
	w.exec(`delete from mesh.barrier where op <> 'forward'`)
	report, _ := json.Marshal(flowstate.Failover{From: time.Now().Add(-time.Hour), To: time.Now()})
	w.deliver(answer("flow-order", flowstate.TypeFailover, "x", string(report)))
	w.wantCount("mesh.outbox where event_type = 'refund'", 1)
	w.awaitRows("effect where what = 'refund'", 1)
}

func TestAnswerToAnExpiredRequestIsTooLate(t *testing.T) {
	w := newWorld(t)
	c := w.holding(define(chargeStep), "A")
	c.Expires = c.Expires.Add(-29 * 24 * time.Hour)
	if err := w.answerLater(c, flow.Refused("no")); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("got %v, want ErrTooLate", err)
	}
}
