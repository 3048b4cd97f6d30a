package admin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// servedOutboxes starts a relay and an admin server for each name, and waits until the first server reaches all.
func servedOutboxes(t *testing.T, names ...string) (servers []*server, stopRelays []func()) {
	t.Helper()
	for i, name := range names {
		if i == 0 {
			servers = append(servers, serve(t, meshtest.New(t), outboxNamed(name)))
		} else {
			servers = append(servers, servers[0].beside(outboxNamed(name)))
		}
		_, stop := servers[i].env.Relay(outbox.RelayConfig{})
		stopRelays = append(stopRelays, stop)
	}
	meshtest.Await(t, "each outbox to be listed once, with its relay", func() bool {
		list := decoded[client.OutboxList](servers[0], "GET", "/outboxes", "").Items
		return len(list) == len(names) && !slices.ContainsFunc(list, func(o client.OutboxInfo) bool {
			return o.Admin != client.OutboxAdminRunning || o.Relay != client.OutboxRelayActive || !slices.Contains(names, o.Name)
		})
	})
	return servers, stopRelays
}

// decoded returns the body of a successful response. It repeats a GET that got 503, as one may on a loaded machine.
func decoded[T any](s *server, method, path, body string) (v T) {
	s.t.Helper()
	var r reply
	meshtest.Await(s.t, "an answer in time to "+path, func() bool {
		r = s.ask(method, base+path, body)
		return method != "GET" || r.status != 503
	})
	if r.status/100 != 2 || json.Unmarshal(r.body, &v) != nil {
		s.t.Fatalf("%s %s: got %s, want a %T", method, path, r, v)
	}
	return v
}

func TestOutboxWithoutGrantsRefusesToErase(t *testing.T) {
	t.Parallel()
	shop := serve(t, meshtest.New(t), outboxNamed("shop"))
	owner := pgtest.Pool(t, meshtest.Migrate)
	role := owner.Config().ConnConfig.Database + "_operator"
	grants := `create role %[1]s; grant usage on schema mesh to %[1]s; grant select on all tables in schema mesh to %[1]s; grant insert, update on mesh.outbox to %[1]s`
	if _, err := owner.Exec(t.Context(), fmt.Sprintf(grants, role)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = owner.Exec(context.Background(), fmt.Sprintf(`drop owned by %[1]s; drop role %[1]s`, role))
	})
	limited := pgtest.Reopen(t, owner, func(cfg *pgx.ConnConfig) { cfg.RuntimeParams["role"] = role })
	serve(t, meshtest.On(t, owner, shop.env.NC), outboxNamed("billing"), func(cfg *admin.Config) { cfg.DB = limited })
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))

	meshtest.Await(t, "shop to start a job, and billing to name its missing grant", func() bool {
		started := decoded[client.ErasureJobs](shop, "POST", "/erasures?outbox=*", `{"aggregateType":"order","aggregateId":"O-2"}`)
		return len(started.Items) == 1 && len(started.Asked) == 2 && strings.Contains(started.Asked[1].Detail, "update on mesh.outbox_attempt")
	})
}
