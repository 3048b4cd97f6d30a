package consoletest

import (
	"testing"

	"jetmesh/internal/testkit/meshtest"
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
