//go:build full

package admin_test

import (
	"context"
	"slices"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubscriptionListsTheTenantsThatWait(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	sub.FairBy = "tenant"
	if err := engine.Of(env.NewMesh()).Place(t.Context(), meshtest.Unordered(sub)); err != nil {
		t.Fatal(err)
	}
	e := meshtest.Event("billing")
	e.Headers = map[string]string{"tenant": "acme"}
	env.Write(slices.Repeat([]mesh.Event{e}, 50)...)
	env.Relay(outbox.RelayConfig{})
	// The relay sends four events, or four more if NATS has not counted those yet.
	for _, want := range []string{`"tenants":[{"events":4`, `,"tenant":"acme"}]`, `"fairBy":"tenant"`, `"lag":50`, `"waiting":50`} {
		s.awaitText(base+"/subscriptions/billing", want)
	}
}
