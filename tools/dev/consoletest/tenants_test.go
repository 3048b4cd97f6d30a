//go:build full

package consoletest

import (
	"context"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubscriberNamesTheTenantsThatHoldItsSlots(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Mesh.DrainTimeout = time.Second
	sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		<-ctx.Done()
		return ctx.Err()
	})
	sub.FairBy = "tenant"
	env.Handle(sub)
	for tenant, n := range map[string]int{"<b>acme</b>": 5, "globex": 2} {
		e := meshtest.Event("billing")
		e.Headers = map[string]string{"tenant": tenant}
		env.Write(slices.Repeat([]mesh.Event{e}, n)...)
	}
	env.Relay(outbox.RelayConfig{})
	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions/billing")
	b.sees("Tenants that hold slots <b>acme</b> 5 globex 2")
}
