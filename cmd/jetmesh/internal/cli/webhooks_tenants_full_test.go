//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestFirstEndpointAsksForATenantAndGetsWhatItMissed(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), func(cfg *admin.Config) { cfg.Webhooks = reachesLoopback })
	o.Relay(outbox.RelayConfig{})
	runner := must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: o.NC, Mesh: mesh.Config{Logger: o.Log}, Client: reachesLoopback}))(t)
	o.Run("runner of endpoints", runner.Run)
	r := clitest.NewHookReceiver(t)
	id, secret := o.createHook("--topic order.placed --url " + r.URL)
	r.Knows(secret)
	o.expect(exitOK, "none chosen", "", "webhooks show acme")
	o.expect(exitOK, "", "has missed no", "webhooks resend acme --missed --yes")
	for _, tenant := range []string{"acme", "bolt"} {
		must(o.Pool.Exec(t.Context(), `insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
			values (gen_random_uuid(), 'order.placed', 'order', $1, '{}', 'application/json', 't', jsonb_build_object('tenant', $1::text))`, tenant))(t)
	}
	says := func(want string, line ...string) {
		t.Helper()
		meshtest.Await(t, line[0]+" to say "+want, func() bool {
			_, out, _ := runCommand(t, line...)
			return strings.Contains(strings.Join(strings.Fields(out), " "), want) // lines are wrapped
		})
	}
	says("missed tenants' events since", "webhooks", "show", id)
	says("nobody has chosen", "overview")
	says("nobody has chosen", "doctor", "--timeout", "1m", "--nats-url", server.URL(), "--database-url", o.Pool.Config().ConnString())

	o.expect(exitUsage, "", "not both", "webhooks update acme --tenant acme --all-tenants")
	o.expect(exitOK, "was updated", "--missed", "webhooks update acme --tenant acme")
	o.expect(exitOK, "order.placed, those of the catalogue", "", "webhooks show acme")
	o.expect(exitOK, "", "", "webhooks resend acme --missed --yes")
	says("order.placed", "webhooks", "deliveries", id)
	if _, out, _ := runCommand(t, "webhooks", "show", id); strings.Contains(out, "missed") {
		t.Errorf("after the resend: %s", out)
	}
	o.expect(exitUsage, "", "cannot be changed", "webhooks update acme --all-tenants")
}
