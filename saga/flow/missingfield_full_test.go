//go:build full

package flow_test

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga/flow"
)

func TestRequestThatLacksAFieldIsUndoneWithoutEffect(t *testing.T) {
	type renamed struct{ Title string }
	w, def := newWorld(t), define(flow.Ask(flow.Request[renamed, flow.None](reserve), func(o order) renamed { return renamed{o.Item} }).
		Undo(flow.Undo[renamed](release)))
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "book")
	w.awaitMissingName("reserve")
	w.fire("A")
	w.await("A", "undone")
	w.wantEffects("A", "undone(reserve: no answer within 1h0m0s)")
	w.awaitRows("mesh.outbox where event_type = 'reserve' and status = 'dispatched'", 1) // its retry finds the undo
}

func TestUndoThatLacksAFieldDoesNotRun(t *testing.T) {
	w, def := newWorld(t), define(reserveStep, shippedStep)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "book")
	w.await("A", "running shipped")
	w.exec(`update mesh.flow set progress = replace(progress::text, '"Name"', '"Title"')::json`) // as an earlier deploy stored the request
	w.fire("A")
	w.awaitMissingName("release")
	w.await("A", "undoing reserve")
	w.wantEffects("A", "reserve")
	w.wantCount("mesh.barrier where op = 'compensate'", 0)
}

func (w *world) awaitMissingName(eventType string) {
	w.t.Helper()
	meshtest.Await(w.t, eventType+" to fail for its missing field", func() bool {
		return query[bool](w, `select exists (select from mesh.outbox where event_type = '`+eventType+`'
			and error_code = 'undecodable' and error_message like '%"Name" is missing%' and next_retry_at is not null)`)
	})
}
