//go:build full

package outboxtest_test

import (
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestSettleWaitsForAnOwnerThatStartsAfterATap(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", "placed"), succeed)))
	id := env.Write(mesh.Event{Consumer: "orders", Type: "placed"})
	env.Settle()
	if !env.RequireHandled(id).Unowned {
		t.Error("the event is not unowned")
	}
	env.Handle(mesh.Handle(mesh.RawRoute("orders", "placed"), succeed))
	env.Settle()
	if row := env.RequireHandled(id); row.Unowned || row.Attempt != 1 {
		t.Errorf("row %+v; want it owned and dispatched at attempt 1", row)
	}
}
