//go:build full

package flow_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/saga/flow"
)

func TestFlowDoesNotGuessWhichOfTwoStepsIsItsOwn(t *testing.T) {
	w, deposit := newWorld(t), flow.Ask(charge, func(order) item { return item{"deposit"} })
	before, unclear := define(shippedStep, chargeStep), define(shippedStep, deposit, chargeStep.Named("balance"))
	unclear.MaxAttempts = 1
	_, stop := w.Handle(w.runner(unclear).Subscription())
	w.start(before, "old", "book")
	w.start(before, "unguarded", "book")
	w.exec(`update mesh.flow set progress = (progress::jsonb - 'guardsNames')::json where aggregate_id = 'unguarded'`)
	w.start(unclear, "new", "book")
	for _, id := range []string{"old", "unguarded", "new"} {
		w.publish(shipped.New(id, parcel{"T"}))
	}
	w.await("unguarded", "running charge")
	w.await("new", "running charge")
	if r := w.await("old", "dead charge unknown_step"); !strings.Contains(r.Error, `Named("charge")`) {
		t.Errorf("got the error %q, want the remedy", r.Error)
	}
	stop()
	w.Handle(w.runner(define(shippedStep, deposit.Named("deposit"), chargeStep.Named("charge"))).Subscription())
	w.act("old", flowstate.ActionRetry)
	w.awaitRows(`mesh.outbox where aggregate_id = 'old' and event_type = 'charge' and convert_from(payload, 'UTF8') like '%book%'`, 1)
}

func TestStallNamesTheEventThatAStepLacks(t *testing.T) {
	w, after := newWorld(t), define(shippedStep)
	after.MaxAttempts = 1
	before := define(shippedStep.Or(lostStep))
	_, stop := w.Handle(w.runner(before).Subscription())
	w.awaitRows("mesh.topic_subscriber", 2)
	stop()
	w.Handle(w.runner(after).Subscription())
	w.start(before, "A", "book")
	w.publish(lost.New("A", parcel{"T"}))
	if r := w.await("A", "dead shipped unknown_step"); !strings.Contains(r.Error, `the event "lost"`) {
		t.Errorf("got the error %q, want the event", r.Error)
	}
}

func TestOlderFlowIsFlaggedForANewEventOfItsOwnStep(t *testing.T) {
	renamed := shipped
	renamed.AggregateType = "purchase"
	for name, c := range map[string]struct {
		after flow.Definition[order]
		event mesh.Event
		want  string
	}{
		"Or":             {define(shippedStep.Or(cardStep)), cardTried.New("A", "paid"), "undone mismatch"},
		"aggregate type": {define(flow.Await[order](renamed)), renamed.New("A", parcel{}), "undone mismatch"},
		"Or, done":       {define(shippedStep.Or(cardStep)), cardTried.New("A", "paid"), "done mismatch"},
		"a new step":     {define(shippedStep, cardStep), cardTried.New("A", "paid"), "done"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.handleWithLate(c.after)
			w.start(define(shippedStep), "A", "book")
			w.publish(c.event)
			if strings.HasPrefix(c.want, "done") {
				w.ship("A")
			} else {
				w.fire("A")
			}
			w.await("A", c.want)
		})
	}
}

func TestOperatorCannotTakeEventsFromFlowsUnnoticed(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	other := worldOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.NC))
	m := w.NewMesh()
	_, stop := w.Handle(w.runner(def).Subscription())
	w.awaitRows("mesh.topic_subscriber", 1)
	awaitProcesses := func(n int) {
		meshtest.Await(t, "the list of processes", func() bool {
			processes, err := upkeep.Processes(t.Context(), m)
			return err == nil && len(processes) == n
		})
	}
	awaitProcesses(1)
	w.start(def, "A", "book")
	giveUp := func(in *world, types ...string) error {
		_, err := operator.Operator{DB: in.Pool, Mesh: m}.GiveUp(t.Context(), operator.Unwanted{Consumer: "flow-order", Types: types}, operator.Action{})
		return err
	}
	unsubscribe := func() error {
		_, err := topics.Operator{Mesh: m}.Unsubscribe(t.Context(), "flow-order", shipped.Type)
		return err
	}
	for what, err := range map[string]error{
		"give up elsewhere": giveUp(other), "give up a type elsewhere": giveUp(other, shipped.Type),
		"give up a type": giveUp(w, shipped.Type), "unsubscribe": unsubscribe(),
	} {
		if !errors.As(err, new(*mesh.FieldError)) {
			t.Errorf("%s: got %v, want a refusal", what, err)
		}
	}
	w.check(errors.Join(giveUp(w, lost.Type), giveUp(other, lost.Type)))

	stop()
	awaitProcesses(0)
	w.check(errors.Join(unsubscribe(), giveUp(other)))
	w.awaitRows("mesh.topic_subscriber where removed", 1)
	w.Handle(w.runner(def).Subscription())
	w.fire("A")
	w.await("A", "undone mismatch")
}

func TestStartAboveReadCommittedGetsTheKeptEventsThatItSees(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	w.Handle(w.runner(def).Subscription())
	w.exec(`insert into mesh.flow_kept (event_id, committed_by, aggregate_id, definition, kind, event_type, aggregate_type, trace_id, content_type, payload)
		values (gen_random_uuid(), now() + interval '1 minute', 'A', 'order', 'flow.kept', 'shipped', 'order', 't', 'application/json', '{"Tracking":"T"}')`)
	w.check(pgx.BeginTxFunc(t.Context(), w.Pool, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
		return w.runner(def).Start(t.Context(), tx, "A", order{})
	}))
	w.await("A", "done")
	w.wantEffects("A", "done(T)")
}

func TestReplyThatLacksAFieldStallsUntilADeploy(t *testing.T) {
	type receipt struct {
		Number string
		Bank   *string
	}
	type mended struct{ Number *string }
	ask := flow.Ask(flow.Request[item, receipt]{Consumer: "bank", Type: "charge"}, itemOf).Apply(func(*order, receipt) {})
	optional := flow.Ask(flow.Request[item, *receipt]{Consumer: "bank", Type: "look.up"}, itemOf).Apply(func(*order, *receipt) {})
	w, def := newWorld(t), define(ask, optional)
	_, stop := w.Handle(w.runner(def).Subscription())
	const whole = `{"Number":"R","New":1}`
	w.start(def, whole, "book")
	w.answer(whole, 0, flowstate.TypeReplied, whole)
	w.answer(whole, 1, flowstate.TypeReplied, `null`)
	w.await(whole, "done")

	lacking := []string{`null`, `{}`, `{"Cents":1}`, `{"Bank":null}`}
	for _, reply := range lacking {
		w.start(def, reply, "book")
		w.answer(reply, 0, flowstate.TypeReplied, reply)
		if r := w.await(reply, "running charge code_failed"); !strings.Contains(r.Error, `field "Number" is missing`) {
			t.Errorf("after the reply %s the flow has the error %q, want the field", reply, r.Error)
		}
	}
	stop()
	healed := flow.Ask(flow.Request[item, mended]{Consumer: "bank", Type: "charge"}, itemOf).Apply(func(*order, mended) {})
	w.Handle(w.runner(define(healed, optional)).Subscription())
	for _, reply := range lacking {
		w.await(reply, "running look.up")
	}
}
