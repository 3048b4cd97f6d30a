//go:build full

package cli

import (
	"testing"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEraseWaitsOnlyForEndpointsThatCanGetTheEvent(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	o := operatedOn(t, env, func(cfg *admin.Config) { cfg.Webhooks = reachesLoopback })
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", roles.URL(mesh.RoleAdmin))
	roles.As(env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	id, _ := o.createHook("--url http://127.0.0.1 --subscriber orders --tenant acme --type order.paid") // no process sends its events
	for aggregate, c := range map[string]struct{ tenant, eventType string }{
		"its-own": {"acme", "order.paid"}, "other-tenant": {"bolt", "order.paid"}, "other-type": {"acme", "order.placed"},
	} {
		e := meshtest.Event("orders")
		e.Type = c.eventType
		e.AggregateType, e.AggregateID = "order", aggregate
		e.Headers = map[string]string{"tenant": c.tenant}
		o.AwaitStatus(o.Write(e)[0].Row.ID, outbox.StatusDispatched)
	}
	o.await("3 events", "webhooks show "+id)

	o.expect(exitOK, "ERASED", "", "erase order other-tenant --yes")
	o.expect(exitOK, "ERASED", "", "erase order other-type --yes")
	endpoint := `webhook endpoint "acme" (` + id + `)`
	o.expect(operate.ExitConflict, "", endpoint, "erase order its-own --yes")
	o.expect(exitOK, endpoint, "", "erase order its-own --dry-run")
	o.expect(exitOK, endpoint, "", "erase order its-own --dry-run --all-outboxes")
}
