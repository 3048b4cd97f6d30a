package cli

import (
	"context"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMapFlagsTypesAndHandlers(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Handle(mesh.RawRoute("mail", "user.created"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	paid := meshtest.Event("mail")
	paid.Type = "order.paid"
	o.Write(paid)
	o.await("1 idle", "map") // there is no map until NATS has answered in time
	meshtest.Await(t, "the handler on the map", func() bool { return len(answers[client.MeshMap](o, exitOK, "map")[0].Types) == 2 })
	o.expect(exitOK, "1 idle", "1 unhandled type and 1 idle handler", "map")
	o.expect(exitOK, "no handler", "", "map order.paid")
	if out := o.expect(exitOK, "no events", "", "map --flagged --search USER"); strings.Contains(out, "order.paid") {
		t.Errorf("got %s, want only user.created", out)
	}
	o.expect(3, "", "try --search", "map nobody")
}
