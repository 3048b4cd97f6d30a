//go:build full

package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubsShowListsTheTenantsThatWait(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	sub.FairBy = "tenant"
	if err := engine.Of(env.NewMesh()).Place(t.Context(), meshtest.Unordered(sub)); err != nil {
		t.Fatal(err)
	}
	e := meshtest.Event("billing")
	e.Headers = map[string]string{"tenant": "acme"}
	env.Write(slices.Repeat([]mesh.Event{e}, 50)...)
	env.Relay(outbox.RelayConfig{})
	want := regexp.MustCompile(`lag 50 pending, 0 unacked fair by tenant tenant acme: 4\d waiting`)
	meshtest.Await(t, want.String(), func() bool {
		code, out, errs := runCommand(t, "subs", "show", "billing", "--nats-url", server.URL())
		if code != exitOK {
			t.Fatal(errs)
		}
		return want.MatchString(strings.Join(strings.Fields(out), " "))
	})
}
