package flow_test

import (
	"errors"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga/flow"
)

func TestFlowAcrossTwoDatabasesIsDoneAndThenPurged(t *testing.T) {
	w, def := newWorld(t), define(reserveStep, chargeStep, shippedStep)
	other := worldOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), w.NC))
	w.Handle(w.runner(def).Subscription())
	other.Handle(other.participants()...)
	w.start(def, "A", "book")
	w.await("A", "running shipped")
	other.ship("A")
	r := w.await("A", "done")
	other.wantEffects("A", "reserve charge")
	w.wantEffects("A", "done(RT)")
	w.wantHistory("A", "started asked replied asked replied awaiting arrived done")
	w.wantCount("mesh.scheduled", 1) // the purge: each answer has cancelled its deadline
	other.wantCount("mesh.outbox where trace_id = '"+r.TraceID+"'", 2)
	if f, err := w.runner(def).Get(t.Context(), "A"); err != nil || f.State != flow.Done || f.Data != (order{"book", "R", "T"}) {
		t.Errorf("Get: %+v, %v, want the done flow with its data", f, err)
	}

	w.fire("A")
	w.await("A", "")
	if _, err := w.runner(def).Get(t.Context(), "A"); !errors.Is(err, flow.ErrNotFound) {
		t.Errorf("Get after the purge: %v, want ErrNotFound", err)
	}
	w.start(def, "A", "book") // its steps have new keys, so the barrier lets them pass
	w.await("A", "running shipped")
	other.wantEffects("A", "reserve charge reserve charge")
}
