//go:build full

package cli

import (
	"strings"
	"testing"
)

func TestSagasListNamesTheOrderOnATerminal(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Shop().Sell(t.Context(), "place-order")
	must(o.Pool.Exec(t.Context(), `update mesh.saga set request_id = 'O-7'`))(t)
	awaitScreen(t, "sagas ls", "place-order O-7")
	if out := o.expect(exitOK, "place-order", "", "sagas ls"); strings.Contains(out, "O-7") {
		t.Errorf("a pipe gets more than it did:\n%s", out)
	}
}
