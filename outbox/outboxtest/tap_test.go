//go:build full

package outboxtest_test

import (
	"slices"
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestSettleWaitsForATapsCopiesOfItsTypes(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", "placed"), succeed)))
	env.Write(mesh.Event{Consumer: "orders", Type: "paid"})
	env.Write(mesh.Event{Consumer: "orders", Type: "placed"})
	env.Settle()
	var handled []string
	err := env.Pool.QueryRow(t.Context(), `select array(select event_type from mesh.outbox where consumer = 'audit-on-orders' and status = 'dispatched')`).Scan(&handled)
	if err != nil || !slices.Equal(handled, []string{"placed"}) {
		t.Errorf("the tap has handled %v: %v", handled, err)
	}
	env.RequireDeadLetters(0, "audit")
}
