//go:build full

package cli

import (
	"context"
	"strings"
	"testing"

	"jetmesh/mesh"
)

//test:slow
func TestRecoverWarnsOfLostSagas(t *testing.T) {
	shop := newRestoreDrill(t)
	shop.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	restored := shop.restoreBilling()
	on := shop.on(restored)
	expectWarnings := func(want int, command string) {
		t.Helper()
		_, out, errs := runCommand(t, strings.Fields(command)...)
		if got := strings.Count(out+errs, "with their calls still in effect"); got != want {
			t.Errorf("%s warns of sagas %d times, want %d:\n%s%s", command, got, want, out, errs)
		}
	}
	expectWarnings(0, "recover --dry-run"+on)

	const announce = `insert into mesh.saga_relay (code, expires_at) values ('charge-card', now())`
	must(restored.Pool.Exec(t.Context(), announce))(t)
	expectWarnings(1, "recover --dry-run"+on)
	expectWarnings(1, "recover --dry-run -o json"+on)
	expectWarnings(1, "recover"+on) // before it asks

	must(shop.Pool.Exec(t.Context(), announce))(t)
	expectWarnings(0, "recover"+shop.on(shop.Env)) // it has lost nothing
	expectWarnings(1, "recover --since 1h"+shop.on(shop.Env))
}
