//go:build full

package flow_test

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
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
