//go:build full

package consoletest

import (
	"testing"

	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestDeadSagaSaysWhyItsUndoFailed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	shop := env.Shop()
	shop.Sell(t.Context(), "place-order")
	shop.Pass(t.Context())
	if _, err := env.Pool.Exec(t.Context(), `update mesh.saga set cause = 'card declined'`); err != nil { // the shop has one error for both
		t.Fatal(err)
	}
	b := newTab(t, serve(t, env).base, phone)
	for _, page := range []string{"/sagas", "/"} {
		b.open(page)
		b.sees("the register is closed")
		b.gone("card declined")
	}
}

//test:slow
func TestFlowsAreShownAndRepaired(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	shop := flowshop.Open(t, env)
	dead, waiting := shop.Dead("O-1"), shop.Waiting("O-2")
	failing, flagged := shop.Failing("O-3"), shop.Flagged("O-4")
	b := newTab(t, serve(t, env).base, phone)
	b.open("/")
	b.sees("1 flow of ship-order is dead")
	b.open("/sagas") // it has no other sagas, and so opens the flows
	b.sees("for payment.collect")
	b.press("Longest wait")
	b.sees("2 flows of ship-order at payment.collect")
	b.open("/flows/" + failing)
	b.sees("is exhausted")
	b.sees("the bank is closed")
	b.open("/flows/" + flagged)
	b.sees("of which the flow has no record")
	b.press("Resolve…")
	b.keys("checked the books")
	b.confirm("Resolve flow")
	b.gone("Flagged:")
	b.open("/flows/" + dead)
	b.sees("payment.collect was refused: no funds")
	shop.Mend()
	b.press("Retry")
	b.confirm("Retry")
	b.sees("stock.reserve was undone")
	b.open("/flows/" + waiting)
	b.press("Undo flow…")
	b.keys("the customer called")
	b.confirm("Undo flow")
	b.sees("undid the flow: the customer called")
	shop.Await(waiting, "undone")
}
