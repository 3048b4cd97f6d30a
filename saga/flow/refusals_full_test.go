//go:build full

package flow_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/saga/flow"
)

func TestEventRefusedPastThePointOfNoReturnIsAccountedFor(t *testing.T) {
	for name, c := range map[string]struct {
		step         flow.Step[order]
		end, effects string
	}{
		"flag":       {cardStep, "done mismatch", "done()"},
		"UndoInLate": {cardStep.UndoInLate(), "done", "done() late(card declined) late(card declined)"},
	} {
		t.Run(name, func(t *testing.T) {
			w, def := newWorld(t), define(flow.NoReturn[order](), flow.Sleep[order](time.Hour), c.step)
			w.handleWithLate(def)
			for id, early := range map[string][]string{"early": {"declined", "declined", "paid"}, "revived": {"declined"}, "retried": {"declined"}} {
				w.start(def, id, "book")
				w.tryCard(id, early...)
				w.fire(id)
				if id != "early" {
					w.await(id, "dead card.tried no_return")
					if id == "retried" {
						w.act(id, flowstate.ActionRetry)
					}
					w.tryCard(id, "declined", "paid")
				}
				w.await(id, c.end)
				w.wantEffects(id, c.effects)
			}
		})
	}
}

func TestUndoneFlowDropsARefusedEventOnlyIfCheckSawItsStepsData(t *testing.T) {
	pay := flow.Await[order](cardTried).Apply(func(o *order, _ string) { o.Tracking = "paid" }).Check(func(o order, receipt string) error {
		if receipt != o.Receipt || o.Tracking != "" {
			return flow.Refused("not what is due")
		}
		return nil
	})
	quote := flow.Ask(charge, itemOf).Apply(func(o *order, receipt string) { o.Receipt = receipt })
	w, def := newWorld(t), define(quote, flow.Sleep[order](time.Hour), pay, flow.Await[order](shipped))
	w.handleWithLate(def)
	end := func(id, payment, want string) {
		w.check(w.cancel(def, id))
		w.await(id, "undone")
		w.tryCard(id, payment)
		if r := w.await(id, want); r.Flagged() && !strings.Contains(r.Error, "UndoInLate") {
			t.Errorf("flow %s has the error %q, want the remedy", id, r.Error)
		}
	}
	for _, id := range []string{"before the quote", "after the quote", "after a payment"} {
		w.start(def, id, "book")
	}
	end("before the quote", "R", "undone mismatch")

	w.answer("after the quote", 0, flowstate.TypeReplied, `"R"`)
	end("after the quote", "wrong", "undone")

	w.answer("after a payment", 0, flowstate.TypeReplied, `"R"`)
	w.tryCard("after a payment", "R")
	w.fire("after a payment")
	w.await("after a payment", "running shipped")
	end("after a payment", "R", "undone mismatch")
}

func TestSecondAnswerIsTooLateUnlessItIsTheSame(t *testing.T) {
	w := newWorld(t)
	c := w.holding(define(chargeStep), "A")
	w.check(w.answerLater(c, "R"))
	w.check(w.answerLater(c, "R"))
	if err := w.answerLater(c, "other"); !errors.Is(err, flow.ErrTooLate) {
		t.Errorf("got %v, want ErrTooLate", err)
	}
	w.await("A", "done")
}

func TestUnsubscribeRefusesATypeThatOpenFlowsOfAStoppedRunnerAwait(t *testing.T) {
	w, def := newWorld(t), define(shippedStep.Or(lostStep), cardStep)
	op := topics.Operator{Mesh: w.NewMesh(), DB: w.Pool}
	w.start(define(shippedStep.Or(lostStep).Named(cardTried.Type)), "A", "book")
	w.start(def, "undone", "book")
	w.act("undone", flowstate.ActionUndo)
	for eventType, refused := range map[string]bool{shipped.Type: true, lost.Type: true, cardTried.Type: false} {
		_, err := op.Subscribe(t.Context(), "flow-order", eventType, mesh.FromNow)
		w.check(err)
		_, err = op.Unsubscribe(t.Context(), "flow-order", eventType)
		if refused != errors.As(err, new(*mesh.FieldError)) || !refused && err != nil {
			t.Errorf("%s: got %v, want a refusal: %t", eventType, err, refused)
		}
	}
}
