package flow_test

import (
	"strings"
	"testing"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestUnansweredUndoMakesTheFlowDeadUntilAnOperatorActs(t *testing.T) {
	w, def := newWorld(t), define(reserveStep, chargeStep, shippedStep)
	w.Handle(w.runner(def).Subscription())
	_, stop := w.Handle(w.participants()...)
	ids := []string{"retry", "skip", "resolve"}
	for _, id := range ids {
		w.start(def, id, "book")
	}
	for _, id := range ids {
		w.await(id, "running shipped")
	}
	stop()
	w.refusesAction("resolve", flowstate.ActionResolve, "running, not dead")
	for _, id := range ids {
		w.act(id, flowstate.ActionUndo)
		w.fire(id)
	}
	for _, id := range ids {
		w.await(id, "dead charge undo_timed_out")
	}
	w.Handle(w.participants()...)
	for _, id := range ids {
		meshtest.Await(t, "the late reply", func() bool { return strings.HasSuffix(kinds(w.row(id).History), "dead late") })
		w.act(id, id)
	}
	w.await("retry", "undone")
	w.await("skip", "undone")
	w.wantEffects("retry", "reserve charge refund release undone(shipped: asked)")
	w.wantEffects("skip", "reserve charge refund release undone(shipped: asked)")
	w.wantEffects("resolve", "reserve charge refund")
	w.refusesAction("resolve", flowstate.ActionRetry, "it is resolved")
	w.fire("resolve")
	w.await("resolve", "")
}
