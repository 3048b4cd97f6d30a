//go:build full

package cli

import (
	"context"
	"strings"
	"testing"
	"unicode/utf8"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestRecoverSaysWhoseEventsHaveVanished(t *testing.T) {
	shop := newRestoreDrill(t)
	shop.Relay(outbox.RelayConfig{})
	shop.Handle(mesh.Handle(mesh.RawRoute("invoices", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	command := "recover --dry-run" + shop.on(shop.Env)
	lose := func(tenant string) (piped string) {
		e := meshtest.Event("invoices")
		e.IdempotencyKey = "order-placed:" + strings.Repeat("1", len(tenant))
		e.Headers = map[string]string{"tenant": tenant}
		shop.AwaitStatus(shop.Write(e)[0].Row.ID, outbox.StatusDispatched)
		must(shop.Pool.Exec(t.Context(), `delete from mesh.outbox`))(t)
		_, piped, _ = runCommand(t, strings.Fields(command)...)
		return piped
	}
	if out := lose(""); !strings.Contains(out, "DELIVERED TO") || strings.Contains(out, "TENANT") {
		t.Errorf("want a table without tenants:\n%s", out)
	}
	lose("a-customer-with-a-very-long-name-indeed")
	if out := lose("bolt"); !strings.Contains(out, "TENANT") || !strings.Contains(out, "bolt") {
		t.Errorf("want the tenants:\n%s", out)
	}
	if _, out, _ := runCommand(t, strings.Fields(command+" -o json")...); !strings.Contains(out, `"bolt"`) {
		t.Errorf("the JSON lacks the tenant:\n%s", out)
	}
	_, shown := screenOf(t, command)
	if !strings.Contains(shown, "bolt") || !strings.Contains(shown, "invoices") {
		t.Errorf("want the tenants and the subscriber:\n%s", shown)
	}
	for row := range strings.SplitSeq(shown, "\n") {
		if utf8.RuneCountInString(row) > 100 {
			t.Errorf("too wide: %s", row)
		}
	}
}
