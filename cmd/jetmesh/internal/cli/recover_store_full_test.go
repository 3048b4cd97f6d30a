//go:build full

package cli

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// endpoint creates an endpoint of the consumer orders.
func (m *lossyMesh) endpoint(name string) (id string, got *webhookReceiver) {
	t, s := m.t, m.admin.Service
	t.Helper()
	got = new(webhookReceiver)
	receiver := httptest.NewServer(got)
	t.Cleanup(receiver.Close)
	e := must(s.Endpoints.Create(t.Context(), endpoints.Endpoint{Name: name, Consumers: []string{"orders"}, Settings: webhook.Endpoint{
		URL: receiver.URL + "/s3cr3t", Headers: map[string]string{"X-Key": "s3cr3t"}, Secrets: []webhook.Secret{{Value: receiverSecret}},
	}}, "ann"))(t)
	if err := s.Endpoints.Place(t.Context(), &e); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the endpoint's copy", func() bool {
		s.Backup.Save(t.Context(), backup.Endpoint, e.ID)
		return must(s.Backup.Endpoints(t.Context()))(t)[e.ID] != nil
	})
	return e.ID, got
}

//test:slow
func TestRecoverRepairsALostStore(t *testing.T) {
	t.Parallel()
	m, ctx := lossy(t, backupKey), t.Context()
	id, got := m.endpoint("acme")
	_, stopRelay := m.Relay(outbox.RelayConfig{})
	waiting := m.AwaitStatus(m.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched).ID
	m.AwaitCount(outbox.StatusDispatching, 1) // the router's copy
	stopRelay()
	m.loseStore()
	if code, out, errs := runCommand(t, "recover", "--dry-run"); code != exitOK {
		t.Fatalf("a dry run without streams: code %d, %s%s", code, out, errs)
	}
	if streams := must(engine.Of(m.admin.Service.Mesh).Topology.Streams(ctx))(t); len(streams) > 0 {
		t.Fatalf("a dry run made %d streams", len(streams))
	}

	// The repair fails right after it has written the endpoint to NATS.
	must(m.Pool.Exec(ctx, `
		create function interrupt() returns trigger language plpgsql as 'begin raise exception ''interrupted''; end';
		create trigger interrupt before update on mesh.admin_backup for each row when (new.key = 'endpoint.`+id+`') execute function interrupt()`))(t)
	m.expect(exitFailure, "", "interrupted", "recover --yes --total-bytes 1000000000 --webhook-queue-depth 500")
	must(m.Pool.Exec(ctx, `drop trigger interrupt on mesh.admin_backup`))(t)
	m.expect(exitOK, "", "", "recover --yes")
	if size := must(m.admin.Service.Mesh.Events(ctx))(t).CachedInfo().Config.MaxBytes; size >= 1e9 {
		t.Errorf("the events stream takes %d bytes, want a share of --total-bytes", size)
	}
	if depth := must(m.admin.Service.Mesh.Open(ctx, "MESH_HOOKS"))(t).CachedInfo().Config.MaxMsgsPerSubject; depth != 500 {
		t.Errorf("a queue holds %d events, want 500", depth)
	}
	runner := must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: m.NC, Mesh: mesh.Config{Logger: m.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}}))(t)
	m.Run("runner of endpoints", runner.Run)
	meshtest.Await(t, "the webhook that was waiting", func() bool { return got.has(waiting) })
}

//test:slow
func TestRecoverKeepsNewStreamsAndIsIncompleteWithoutSecrets(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	id, _ := m.endpoint("acme")
	m.expect(exitOK, "was created", "", "rules create --name on-call --source saga.dead --to chat:https://chat.example.com/s3cr3t")
	rule := m.idOf("on-call", "rules ls")
	m.loseStore()
	must(m.Pool.Exec(t.Context(), `update mesh.admin_backup set sealed_by = 'a lost key' where sealed is not null`))(t)
	m.expect(exitOK, "created", "", "topology apply --total-bytes 1000000000")
	sizes := func() (all []int64) {
		for _, info := range must(engine.Of(m.admin.Service.Mesh).Topology.Streams(t.Context()))(t) {
			all = append(all, info.Config.MaxBytes)
		}
		return all
	}
	before := sizes()
	incomplete := func(line string, wantIDs ...string) {
		t.Helper()
		code, out, errs := runCommand(t, strings.Fields(line)...)
		if code == exitOK || slices.ContainsFunc(wantIDs, func(id string) bool { return !strings.Contains(out+errs, id) }) {
			t.Fatalf("%s: code %d, want it to fail and name %v:\n%s%s", line, code, wantIDs, out, errs)
		}
	}

	incomplete("recover --yes --total-bytes 1200000000", id, rule)
	if after := sizes(); !slices.Equal(after, before) {
		t.Errorf("the streams' sizes were %v, and are %v", before, after)
	}
	incomplete("recover --yes --without-secrets", id, rule)
	incomplete("recover --yes", id, rule)

	m.await("acme", "webhooks ls")
	m.expect(exitOK, "", "", "webhooks update "+id+" --url https://hooks.example.com/in --header X-Key=s3cr3t --secret-file "+clitest.SettingsFile(t, receiverSecret))
	m.expect(exitOK, "", "", "rules update "+rule+" --enabled --to chat:https://chat.example.com/s3cr3t")
	m.expect(exitOK, "", "", "recover --yes")
}

func TestRecoverChangesNothingOnAMeshWithoutAnAdminServer(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	m := env.NewMesh()
	before := len(must(engine.Of(m).Topology.Streams(t.Context()))(t))
	code, out, errs := runCommand(t, "recover", "--yes", "--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString())
	if after := len(must(engine.Of(m).Topology.Streams(t.Context()))(t)); code != exitOK || after != before {
		t.Errorf("code %d, and %d streams in place of %d: %s%s", code, after, before, out, errs)
	}
}
