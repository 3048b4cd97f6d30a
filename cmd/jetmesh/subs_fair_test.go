//go:build full

package main

import (
	"context"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubsShowListsTheTenantsThatWait(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	sub.FairBy = "tenant"
	if err := env.NewMesh().Place(t.Context(), sub); err != nil {
		t.Fatal(err)
	}
	e := meshtest.Event("billing")
	e.Headers = map[string]string{"tenant": "acme"}
	env.Write(append(slices.Repeat([]mesh.Event{e}, 50), meshtest.Event("billing"))...)
	env.Relay(outbox.RelayConfig{})
	const want = "lag 51 pending, 0 unacked fair by tenant tenant acme: 46 waiting tenant (none): 1 waiting"
	meshtest.Await(t, want, func() bool {
		_, out, _ := runCommand(t, "subs", "show", "billing", "--nats-url", env.NC.ConnectedUrl())
		return strings.Contains(strings.Join(strings.Fields(out), " "), want)
	})
}
