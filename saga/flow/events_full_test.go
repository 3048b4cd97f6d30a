//go:build full

package flow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

var (
	cardTried = mesh.Topic[string]{Type: "card.tried", AggregateType: "card"}
	cardStep  = flow.Await[order](cardTried).Check(func(_ order, result string) error {
		if result == "declined" {
			return flow.Refused(result)
		}
		return nil
	})
)

// handleWithLate runs the flows with a Late that leaves an effect.
func (w *world) handleWithLate(def flow.Definition[order]) (stop func()) {
	r := w.runner(def)
	r.Late = func(ctx context.Context, tx pgx.Tx, f flow.Flow[order], l flow.Late) error {
		result, err := cardTried.Decode(l.Event)
		return errors.Join(err, effect(ctx, tx, f.ID, fmt.Sprintf("late(%s %s)", l.Event.AggregateType, result)))
	}
	_, stop = w.Handle(r.Subscription())
	return stop
}

func (w *world) tryCard(id string, results ...string) {
	w.t.Helper()
	for _, result := range results {
		w.publish(cardTried.New(id, result))
	}
}

func TestEveryEventTakesAStepOrReachesLate(t *testing.T) {
	w := newWorld(t)
	def := define(flow.Sleep[order](time.Hour), cardStep.If(func(o order) bool { return o.Item != "free" }))
	w.handleWithLate(def)
	for id, item := range map[string]string{"early": "book", "cancelled": "book", "twice": "book", "free": "free"} {
		w.start(def, id, item)
	}
	w.tryCard("early", "declined", "paid")
	w.fire("early")
	w.await("early", "undone")
	w.wantEffects("early", "undone(card.tried: declined) late(card paid)")

	w.check(w.cancel(def, "cancelled"))
	w.await("cancelled", "undone")
	w.tryCard("cancelled", "declined", "60", "40")
	w.wantEffects("cancelled", "undone(sleep: changed my mind) late(card 60) late(card 40)")

	w.fire("twice")
	w.tryCard("twice", "60")
	w.await("twice", "done")
	w.tryCard("twice", "40")
	w.wantEffects("twice", "done() late(card 40)")

	w.tryCard("free", "60")
	w.fire("free")
	w.await("free", "done")
	w.tryCard("free", "40")
	w.wantEffects("free", "done() late(card 60) late(card 40)")
}

func TestClosingADeadFlowFlagsTheEventsThatItHolds(t *testing.T) {
	w, def := newWorld(t), define(flow.NoReturn[order](), chargeStep, cardStep)
	w.handleWithLate(def)
	w.start(def, "A", "book")
	w.tryCard("A", "paid")
	w.fire("A")
	w.await("A", "dead charge no_return")
	w.act("A", flowstate.ActionResolve)
	w.await("A", "resolved charge late_answer")
}

func TestEventThatMayBeADuplicateFlagsTheFlow(t *testing.T) {
	w, def := newWorld(t), define(cardStep)
	w.handleWithLate(def)
	for id, change := range map[string]string{
		"without Had and Seen": `progress::jsonb #- '{steps,0,had}' #- '{seen}'`,
		"full":                 `progress::jsonb || jsonb_build_object('seen', array(select generate_series(1, 200)::text))`,
	} {
		w.start(def, id, "book")
		w.tryCard(id, "paid")
		w.exec(`update mesh.flow set progress = ((`+change+`) || '{"format":1,"revision":1}')::json where aggregate_id = $1`, id)
		w.tryCard(id, "paid")
		w.await(id, "done mismatch")
		w.wantEffects(id, "done()")
	}
}

func TestPaymentThatTookItsStepIsGivenBackOnlyWithUndoInLate(t *testing.T) {
	w, before, after := newWorld(t), define(cardStep, chargeStep), define(cardStep.UndoInLate(), chargeStep)
	stop := w.handleWithLate(before)
	refuse := func(id, want string) {
		w.answer(id, 1, flowstate.TypeRefused, `{"reason":"no"}`)
		w.await(id, want)
	}
	for _, id := range []string{"without", "deployed"} {
		w.start(before, id, "book")
		w.tryCard(id, "paid")
	}
	w.start(before, "waiting", "book")
	refuse("without", "undone")
	w.wantEffects("without", "undone(charge: no)")

	stop()
	w.handleWithLate(after)
	refuse("deployed", "undone mismatch")
	for _, id := range []string{"refused", "done", "erased"} {
		w.start(after, id, "book")
	}
	for _, id := range []string{"waiting", "refused"} {
		w.tryCard(id, "60", "40")
		refuse(id, "undone")
		w.wantEffects(id, "undone(charge: no) late(card 60) late(card 40)")
	}
	w.tryCard("done", "paid")
	w.answer("done", 1, flowstate.TypeReplied, `"R"`)
	w.wantEffects("done", "done(R)")
	w.tryCard("erased", "paid")
	w.act("erased", flowstate.ActionErase)
	w.wantCount(`mesh.flow where progress::text like '%"taken"%'`, 0)
}

// skip skips the only unsettled event of a type, and returns its id.
func (w *world) skip(op operator.Operator, eventType string) (id string) {
	w.t.Helper()
	unsettled := `mesh.outbox where status in ('pending', 'dispatching') and event_type = '` + eventType + `'`
	w.awaitRows(unsettled, 1)
	id = query[string](w, `select id::text from `+unsettled)
	_, err := op.Skip(w.Context(), id, operator.Action{})
	w.check(err)
	return id
}

func TestSkippedReplyOrEventFlagsItsFlowUntilItIsReplayed(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, cardStep)
	other := worldOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.NC))
	op := operator.Operator{DB: other.Pool, Mesh: other.NewMesh()}
	stop := w.handleWithLate(def)
	w.start(def, "reply", "book")
	w.start(def, "event", "book")
	w.answer("event", 0, flowstate.TypeReplied, `"R"`)
	other.awaitRows("mesh.topic_subscriber", 1)
	stop()

	other.Write(answer("reply", flowstate.TypeReplied, w.row("reply").Steps[0].Key, `"R"`))
	other.skip(op, flowstate.TypeReplied)
	other.commitPublished(cardTried.New("event", "paid"))
	event := other.skip(op, cardTried.Type)
	w.handleWithLate(def)
	other.awaitRows("mesh.outbox where event_type = 'flow.skipped' and status = 'dispatched'", 2)
	for _, id := range []string{"reply", "event"} {
		w.fire(id)
		w.await(id, "undoing charge")
		w.answer(id, 0, flowstate.TypeUndone, `{}`)
		w.await(id, "undone mismatch")
	}

	_, err := op.Replay(t.Context(), event, operator.Action{})
	w.check(err)
	w.await("event", "undone")
	w.wantEffects("event", "undone(card.tried: no answer within 1h0m0s) late(card paid)")
}

func TestReportOfASkipCannotBeSkipped(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	op := operator.Operator{DB: w.Pool, Mesh: w.NewMesh()}
	w.start(def, "A", "book")
	w.Write(answer("A", flowstate.TypeReplied, w.row("A").Steps[0].Key, `"R"`))
	w.skip(op, flowstate.TypeReplied)
	report := query[string](w, `select id::text from mesh.outbox where event_type = 'flow.skipped'`)
	wantRefusal := func(_ store.Row, err error) {
		t.Helper()
		if !operator.Refused(err) || !strings.Contains(err.Error(), "tells flow A") {
			t.Fatalf("got %v, want a refusal that names the flow", err)
		}
	}
	wantRefusal(op.Skip(t.Context(), report, operator.Action{}))
	wantRefusal(op.Dispatch(t.Context(), report, operator.Action{}))
	_, err := op.Fail(t.Context(), report, operator.Action{})
	w.check(err)
	wantRefusal(op.Skip(t.Context(), report, operator.Action{}))
	w.handleWithLate(def)
	w.awaitRows("mesh.outbox where event_type = 'flow.skipped' and status = 'dispatched'", 1)
	w.fire("A")
	w.await("A", "undoing charge")
	w.answer("A", 0, flowstate.TypeUndone, `{}`)
	w.await("A", "undone mismatch")
}

func TestReportThatNoFlowTakesCanBeSkipped(t *testing.T) {
	w := newWorld(t)
	op := operator.Operator{DB: w.Pool, Mesh: w.NewMesh()}
	w.Write(answer("A", flowstate.TypeReplied, "key", `"R"`))
	w.skip(op, flowstate.TypeReplied)
	w.Handle(mesh.Handle(mesh.RawRoute("flow-order", "other"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	const report = `mesh.outbox where event_type = 'flow.skipped' and error_code = 'no_handler'`
	w.awaitRows(report, 1)
	_, err := op.Skip(t.Context(), query[string](w, `select id::text from `+report), operator.Action{})
	w.check(err)
	w.wantCount("mesh.outbox where status = 'skipped'", 2)
}

func TestSkippedEventOfAnotherTenantIsNoLooseEnd(t *testing.T) {
	w, def := newWorld(t), define(cardStep)
	stop := w.handleWithLate(def)
	w.awaitRows("mesh.topic_subscriber", 1)
	stop()
	box := outbox.New(w.Pool)
	w.check(w.inTx(func(tx pgx.Tx) error {
		return flow.New(box, def).Start(mesh.WithHeader(t.Context(), "tenant", "acme"), tx, "A", order{Item: "book"})
	}))
	w.check(w.inTx(func(tx pgx.Tx) error {
		_, err := box.Publish(mesh.WithHeader(t.Context(), "tenant", "bolt"), tx, cardTried.New("A", "paid"))
		return err
	}))
	w.skip(operator.Operator{DB: w.Pool, Mesh: w.NewMesh()}, cardTried.Type)
	w.handleWithLate(def)
	w.awaitRows("mesh.outbox where event_type = 'flow.skipped' and status = 'dispatched'", 1)
	w.tryCard("A", "paid")
	w.await("A", "done")
}

func TestSkipTellsNoConsumerThatIsOnlyNamedLikeAFlow(t *testing.T) {
	w := newWorld(t)
	m, stop := w.Handle(mesh.Handle(cardTried.Subscriber("flow-meter", mesh.FromOldest), func(context.Context, mesh.Delivery[string]) error { return nil }))
	w.tryCard("A", "paid")
	stop()
	w.commitPublished(cardTried.New("A", "paid"))
	w.skip(operator.Operator{DB: w.Pool, Mesh: m}, cardTried.Type)
	w.wantCount("mesh.outbox", 2)
}

func TestFlowThatFailsBesideAnIgnoredEventIsFlagged(t *testing.T) {
	w, before, after := newWorld(t), define(shippedStep), define(cardStep, shippedStep)
	w.handleWithLate(after)
	w.start(before, "older", "book")
	w.tryCard("older", "paid")
	w.fire("older")
	w.await("older", "undone mismatch")

	w.start(after, "case", "book")
	e := cardTried.New("case", "paid")
	e.AggregateType = "Card"
	w.publish(e)
	w.fire("case")
	w.await("case", "undone mismatch")
}

func TestFlowThatFailsAfterItsEventsSwappedIsFlagged(t *testing.T) {
	w, def := newWorld(t), define(flow.Await[order](cardTried).Named("deposit"), cardStep)
	w.handleWithLate(def)
	for id, want := range map[string]string{"declined": "undone mismatch", "paid": "done"} {
		w.start(def, id, "book")
		w.tryCard(id, "100")
		w.exec(`update mesh.flow set progress = regexp_replace(progress::text, '"eventAt":"[0-9]{4}', '"eventAt":"9999')::json where aggregate_id = $1`, id)
		w.tryCard(id, id)
		w.await(id, want)
	}
}

func TestLateGetsTheIDOfEachEvent(t *testing.T) {
	w, def := newWorld(t), define(cardStep)
	r := w.runner(def)
	r.Late = func(ctx context.Context, tx pgx.Tx, f flow.Flow[order], l flow.Late) error {
		return effect(ctx, tx, f.ID, l.Event.ID)
	}
	w.Handle(r.Subscription())
	w.start(def, "A", "book")
	w.tryCard("A", "60")
	second := cardTried.New("A", "40")
	second.ID = "0190a1b2-0000-7000-8000-000000000001"
	w.publish(second)
	w.wantEffects("A", "done() "+second.ID)
}

func TestEventAfterItsDeadlineIsLateEvenIfItsStepHasNotBegun(t *testing.T) {
	w, def := newWorld(t), define(flow.Sleep[order](time.Hour), cardStep.Until(func(order) time.Time { return time.Now().Add(-time.Minute) }))
	w.handleWithLate(def)
	w.start(def, "A", "book")
	w.tryCard("A", "60")
	w.fire("A") // the next step's deadline is then due by itself
	w.await("A", "undone")
	w.wantCount(`effect where what like 'undone(card.tried: no answer by %' or what = 'late(card 60)'`, 2)
}

func TestFlowThatDoneStartsGetsNoEventOfTheFirst(t *testing.T) {
	w, deposit, balance := newWorld(t), define(chargeStep, cardStep), define(cardStep)
	balance.Name = "balance"
	r := w.runner(deposit)
	r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[order]) error {
		return w.runner(balance).Start(ctx, tx, f.ID, f.Data)
	}
	w.Handle(r.Subscription())
	w.start(deposit, "A", "book")
	w.tryCard("A", "60")
	w.answer("A", 0, flowstate.TypeReplied, `"R"`)
	w.awaitRows(`mesh.flow where definition = 'balance' and json_array_length(progress -> 'seen') = 2`, 1) // the reply and the payment
}

func TestUndoThatCannotUndoASuccessFlagsTheFlow(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, cardStep)
	w.handleWithLate(def)
	w.Handle(w.participants()...)
	w.Relay(outbox.RelayConfig{})
	for id, change := range map[string]string{
		"moved":   `delete from mesh.barrier where $1 <> ''`,
		"no undo": `update mesh.flow set progress = (progress::jsonb #- '{steps,0,undo}')::json where aggregate_id = $1`,
	} {
		w.start(def, id, "book")
		w.await(id, "running card.tried")
		w.exec(change, id)
		w.check(w.cancel(def, id))
		w.await(id, "undone mismatch")
	}
}
