package flow_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/lab/testkit/meshtest"
)

func (w *world) awaitRows(from string, want int) {
	w.t.Helper()
	meshtest.Await(w.t, fmt.Sprintf("%d rows in %s", want, from), func() bool { return query[int](w, `select count(*) from `+from) == want })
}

func TestFlowsOfAFailoverAreNamedAndMended(t *testing.T) {
	w, def := newWorld(t), define(reserveStep, chargeStep)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	for id, item := range map[string]string{"before": "book", "A": "book", "B": "dear"} {
		w.start(def, id, item)
	}
	w.await("before", "done")
	w.await("A", "done")
	w.await("B", "undone")
	w.exec(`update mesh.flow set progress = jsonb_set(progress::jsonb, '{since}', '"2020-01-01T00:00:00Z"') where aggregate_id = 'before'`)
	// The participants lose A's charge, and B's release.
	w.exec(`delete from effect where (flow, what) in (('A', 'charge'), ('B', 'release'))`)
	w.exec(`delete from mesh.barrier where key = $1 or key = $2 and op <> 'forward'`, w.row("A").Steps[1].Key, w.row("B").Steps[0].Key)
	report, _ := json.Marshal(flowstate.Failover{From: time.Now().Add(-time.Hour), To: time.Now()})
	w.deliver(answer("flow-order", flowstate.TypeFailover, "x", string(report)))
	w.awaitRows("effect where (flow, what) in (('A', 'charge'), ('B', 'release'))", 2)
	w.awaitRows("mesh.outbox where status <> 'dispatched'", 0)
	w.wantEffects("A", "reserve done(R) charge")
	w.await("A", "done")
	w.await("B", "undone")
	if named, _, err := w.store.List(t.Context(), flowstore.Filter{InFailover: true}, 10, ""); err != nil || len(named) != 2 {
		t.Errorf("got %d named flows, %v, want A and B", len(named), err)
	}
}

func TestSuccessWithoutAFlowLeavesAFlaggedRecord(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.Handle(w.runner(def).Subscription())
	id := uuid.NewString()
	w.deliver(answer("A", flowstate.TypeReplied, id+"/1", `"R"`))
	if r := w.await(id, "resolved mismatch"); !strings.Contains(r.Error, "for A,") {
		t.Errorf("got the error %q, want the flow's id", r.Error)
	}
	w.deliver(answer("A", flowstate.TypeReplied, id+"/2", `"R"`))
	if ends := w.row(id).LooseEnds; len(ends) != 2 {
		t.Errorf("got %+v, want both requests", ends)
	}
	w.start(def, "A", "book")
}
