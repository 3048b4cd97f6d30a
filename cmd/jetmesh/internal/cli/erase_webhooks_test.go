//go:build full

package cli

import (
	"context"
	"errors"
	"testing"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/endpoints"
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
	id, _ := o.createHook("--url http://127.0.0.1 --subscriber orders --tenant acme --type order.paid")
	o.expect(exitOK, "", "", "webhooks disable "+id)
	o.Run("webhooks", must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: roles.Connect(mesh.RoleWebhook), Mesh: mesh.Config{Logger: o.Log}, Client: reachesLoopback}))(t).Run)
	for aggregate, c := range map[string]struct{ tenant, eventType string }{
		"its-own": {"acme", "order.paid"}, "other-tenant": {"bolt", "order.paid"}, "other-type": {"acme", "order.placed"},
	} {
		e := meshtest.Event("orders")
		e.Type = c.eventType
		e.AggregateType, e.AggregateID = "order", aggregate
		e.Headers = map[string]string{"tenant": c.tenant}
		o.Write(e)
	}
	o.AwaitCount(outbox.StatusDispatched, 6) // with the router's copies

	o.expect(exitOK, "ERASED", "", "erase order other-tenant --yes")
	o.expect(exitOK, "ERASED", "", "erase order other-type --yes")
	endpoint := `webhook endpoint "acme" (` + id + `)`
	o.expect(operate.ExitConflict, "", endpoint, "erase order its-own --yes")
	o.expect(exitOK, endpoint, "", "erase order its-own --dry-run")
	o.expect(exitOK, endpoint, "", "erase order its-own --dry-run --all-outboxes")
}

// Release 0.8 has stored routed copies of published events as unowned. The router will not get them again.
func TestEraseWaitsForNoHandoverToTheRouter(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := env.NewMesh()
	router := mesh.Handle(mesh.RawRoute(endpoints.TopicsConsumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	row := env.Write(meshtest.Event("mail"))[0].Row
	_, err := env.Pool.Exec(t.Context(), `update mesh.outbox set consumer = $1, status = 'dispatched', unowned = true, settled_at = now()`, endpoints.TopicsConsumer)
	if err := errors.Join(err, engine.Of(m).Place(t.Context(), engine.BuiltIn(router))); err != nil {
		t.Fatal(err)
	}
	report, err := admin.Eraser{DB: env.Pool, Mesh: m, DryRun: true}.Erase(t.Context(), row.AggregateType, row.AggregateID)
	if err != nil || len(report.Unfinished) > 0 {
		t.Errorf("got the unfinished work %v and the error %v, want neither", report.Unfinished, err)
	}
}
