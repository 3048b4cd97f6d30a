//go:build full

package cli

import (
	"encoding/json"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/backup"
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/owedreplay"
	"jetmesh/internal/testkit/clitest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// oldEndpoint creates an endpoint of the consumer orders, as if two hours ago.
func (m *lossyMesh) oldEndpoint(name string) (id string, got *webhookReceiver) {
	t, s := m.t, m.admin.Service
	t.Helper()
	got = new(webhookReceiver)
	receiver := httptest.NewServer(got)
	t.Cleanup(receiver.Close)
	e := must(s.Endpoints.Create(t.Context(), endpoints.Endpoint{Name: name, Consumers: []string{"orders"}, Settings: webhook.Endpoint{
		URL: receiver.URL + "/s3cr3t", Headers: map[string]string{"X-Key": "s3cr3t"}, Secrets: []webhook.Secret{{Value: receiverSecret}},
	}}, "ann"))(t)
	e.CreatedAt = e.CreatedAt.Add(-2 * time.Hour)
	e.QueuedAt = e.CreatedAt
	bucket := mesh.Documents{Mesh: s.Mesh, Bucket: s.Mesh.Names.WebhooksBucket()}
	must(bucket.Put(t.Context(), "endpoint."+e.ID, must(json.Marshal(e))(t), e.Revision, 0))(t)
	if err := s.Endpoints.Place(t.Context(), &e); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the endpoint's copy", func() bool {
		s.Backup.Save(t.Context(), backup.Endpoint, e.ID)
		var copied endpoints.Endpoint
		return json.Unmarshal(must(s.Backup.Documents(t.Context(), backup.Endpoint))(t)[e.ID], &copied) == nil && copied.CreatedAt.Equal(e.CreatedAt)
	})
	return e.ID, got
}

// oldWebhook writes an event that has waited in NATS for an hour.
func (m *lossyMesh) oldWebhook() (id string) {
	m.t.Helper()
	_, stopRelay := m.Relay(outbox.RelayConfig{})
	id = m.Write(meshtest.Event("orders"))[0].Row.ID
	m.AwaitStatus(id, outbox.StatusDispatched)
	stopRelay()
	must(m.Pool.Exec(m.t.Context(), `update mesh.outbox set created_at = created_at - interval '1 hour', published_at = published_at - interval '1 hour'`))(m.t)
	return id
}

// deliverWebhooks starts a relay and the endpoints' runner, and waits until a new event has arrived.
func (m *lossyMesh) deliverWebhooks(got *webhookReceiver) {
	m.t.Helper()
	m.Relay(outbox.RelayConfig{})
	runner := must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: m.NC, Mesh: mesh.Config{Logger: m.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}}))(m.t)
	m.Run("runner of endpoints", runner.Run)
	id := m.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(m.t, "a new event to arrive", func() bool { return got.has(id) })
}

// owed returns the ids of the endpoints that are owed a replay.
func (m *lossyMesh) owed() (ids []string) {
	m.t.Helper()
	for _, r := range must(owedreplay.Of(m.admin.Service.Mesh).List(m.t.Context()))(m.t) {
		ids = append(ids, r.Endpoint)
	}
	return ids
}

// replayInOverview waits for the line of the overview that replays to an endpoint, and returns its arguments.
func (m *lossyMesh) replayInOverview(id string) string {
	m.t.Helper()
	line := regexp.MustCompile(`(?m)^ +jetmesh (webhooks resend ` + id + ` .*)$`)
	var found []string
	meshtest.Await(m.t, "the overview to show the replay", func() bool {
		_, out, _ := runCommand(m.t, "overview")
		found = line.FindStringSubmatch(out)
		return found != nil && strings.Contains(out, "jetmesh recover --decline-replays")
	})
	return found[1]
}

func (m *lossyMesh) awaitNothingOwed() {
	m.t.Helper()
	meshtest.Await(m.t, "the overview to show no replay", func() bool {
		code, out, _ := runCommand(m.t, "overview", "-o", "json")
		return code == exitOK && !strings.Contains(out, "webhooks resend")
	})
	if _, out, _ := runCommand(m.t, "doctor"); strings.Contains(out, "webhooks resend") {
		m.t.Errorf("doctor still asks for a replay:\n%s", out)
	}
	m.expect(exitOK, "", "", "recover --yes")
}

func TestRecoverRepairsALostStoreAndEachOutboxOwesTheReplay(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	id, got := m.oldEndpoint("acme")
	m.expect(exitOK, "was created", "", "webhooks create --name owner --owner invoices --url https://hooks.example.com/in")
	waiting := m.oldWebhook()
	m.awaitNothingOwed()

	m.loseStore()
	if code, out, errs := runCommand(t, "recover", "--dry-run"); code != exitOK && code != operate.ExitPartial {
		t.Fatalf("a dry run without streams: code %d, %s%s", code, out, errs)
	}
	if streams := must(m.admin.Service.Mesh.Streams(t.Context()))(t); len(streams) > 0 {
		t.Fatalf("a dry run made %d streams", len(streams))
	}
	m.expect(operate.ExitPartial, "", "", "recover --yes --total-bytes 1000000000")
	if size := must(m.admin.Service.Mesh.Events(t.Context()))(t).CachedInfo().Config.MaxBytes; size >= 1e9 {
		t.Errorf("the events stream takes %d bytes, want a share of --total-bytes", size)
	}
	m.expect(operate.ExitPartial, "", "", "recover --yes")
	if owed := m.owed(); !slices.Equal(owed, []string{id}) {
		t.Fatalf("replays are owed to %v, want only to %s, which is no owner", owed, id)
	}
	replay := m.replayInOverview(id)
	if _, out, _ := runCommand(t, "doctor"); !strings.Contains(out, replay) || !strings.Contains(out, "jetmesh recover --decline-replays") {
		t.Errorf("doctor does not name the replay:\n%s", out)
	}

	second := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	second.NC = m.NC
	second.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the second outbox to have a source id", func() bool { return must(outbox.DefaultSchema.Sources(t.Context(), second.Pool))(t).Source != "" })
	operatedOn(t, second, func(cfg *admin.Config) { cfg.OutboxName = "billing" })
	setVariable(t, "JETMESH_ADMIN_URL", m.url)
	m.await("billing", "relays")
	m.deliverWebhooks(got)
	m.expect(exitOK, "1 replayed", "", strings.TrimSuffix(regexp.MustCompile(`--until \S+`).ReplaceAllString(replay, "--until 30m"), "--all-outboxes")+"--yes")
	meshtest.Await(t, "the webhook that was waiting", func() bool { return got.has(waiting) })
	if r := must(owedreplay.Of(m.admin.Service.Mesh).Stored(t.Context()))(t)[id]; r == nil || len(r.Made) > 0 {
		t.Fatalf("a replay that ends before the loss left %+v, want it not to count", r)
	}
	later := regexp.MustCompile(`--since \S+`).ReplaceAllString(replay, "--since 30m")
	m.expect(exitOK, "", "", strings.TrimSuffix(later, "--all-outboxes")+"--yes")
	m.await("still to be made in outbox billing", "overview")
	m.expect(exitOK, "billing: 0 events", "", later+" --yes")
	m.awaitNothingOwed()
}

func TestInterruptedRecoverKeepsTheReplayAndNoRefillSendsIt(t *testing.T) {
	t.Parallel()
	m, ctx := lossy(t, backupKey), t.Context()
	id, got := m.oldEndpoint("acme")
	waiting := m.oldWebhook()
	m.loseStore()

	// The repair fails right after it has written the endpoint to NATS.
	must(m.Pool.Exec(ctx, `
		create function interrupt() returns trigger language plpgsql as 'begin raise exception ''interrupted''; end';
		create trigger interrupt before update on mesh.admin_backup for each row when (new.key = 'endpoint.`+id+`') execute function interrupt()`))(t)
	m.expect(exitFailure, "", "interrupted", "recover --yes --webhook-queue-depth 500")
	must(m.Pool.Exec(ctx, `drop trigger interrupt on mesh.admin_backup`))(t)
	m.expect(operate.ExitPartial, "", "", "recover --yes")
	if depth := must(m.admin.Service.Mesh.Open(ctx, "MESH_HOOKS"))(t).CachedInfo().Config.MaxMsgsPerSubject; depth != 500 {
		t.Errorf("a queue holds %d events, want 500", depth)
	}
	replay := m.replayInOverview(id)

	operatedOn(t, m.Env) // a new admin server looks for missed events at once
	queues := hookqueue.Of(m.admin.Service.Mesh)
	meshtest.Await(t, "the queue to be refilled", func() bool { return len(must(queues.List(ctx))(t)) == 1 && len(must(queues.Gaps(ctx))(t)) == 0 })
	m.deliverWebhooks(got)
	if got.has(waiting) || len(m.owed()) != 1 {
		t.Fatal("the replay was made without an operator")
	}
	m.expect(exitOK, "", "", replay+" --yes")
	meshtest.Await(t, "the webhook that was waiting", func() bool { return got.has(waiting) })
	m.awaitNothingOwed()
}

func TestOwedReplayOutlastsACancelledJobUntilItIsDeclined(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	kept, _ := m.oldEndpoint("kept")
	removed, _ := m.oldEndpoint("removed")
	m.Write(slices.Repeat([]mesh.Event{meshtest.Event("orders")}, 300)...)
	m.loseStore()
	meshtest.On(t, m.Pool, m.NC)
	said := m.expect(exitOK, "(kept)", "", "topology restore")
	replay := m.replayInOverview(kept)
	if !strings.Contains(said, "\njetmesh "+replay+"\n") {
		t.Errorf("the overview shows %s, but restore said:\n%s", replay, said)
	}

	m.expect(exitOK, "", "", "webhooks rm "+removed)
	job := strings.TrimSpace(m.expect(exitOK, "", "", strings.TrimSuffix(replay, "--all-outboxes")+"--yes --detach --per-second 1"))
	shown := func() (j client.Job) {
		if err := json.Unmarshal([]byte(m.expect(exitOK, "", "", "jobs show -o json "+job)), &j); err != nil {
			t.Fatal(err)
		}
		return j
	}
	meshtest.Await(t, "the job to run", func() bool { return shown().Done > 0 })
	m.expect(exitOK, "", "", "jobs cancel "+job)
	meshtest.Await(t, "the job to end", func() bool { return !shown().FinishedAt.IsZero() })
	if owed := m.owed(); !slices.Equal(owed, []string{kept}) {
		t.Fatalf("replays are owed to %v, want only to %s", owed, kept)
	}
	m.expect(exitOK, "", "", "recover --decline-replays --yes")
	m.awaitNothingOwed()
}

func TestRecoverKeepsNewStreamsAndIsIncompleteWithoutSecrets(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	id, _ := m.oldEndpoint("acme")
	m.expect(exitOK, "was created", "", "rules create --name on-call --source saga.dead --to chat:https://chat.example.com/s3cr3t")
	rule := m.idOf("on-call", "rules ls")
	m.loseStore()
	m.expect(exitOK, "created", "", "topology apply --total-bytes 1000000000")
	sizes := func() (all []int64) {
		for _, info := range must(m.admin.Service.Mesh.Streams(t.Context()))(t) {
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

	setVariable(t, "JETMESH_BACKUP_KEY", otherBackupKey)
	incomplete("recover --yes --total-bytes 1200000000", id, rule)
	if after := sizes(); !slices.Equal(after, before) {
		t.Errorf("the streams' sizes were %v, and are %v", before, after)
	}
	incomplete("recover --yes --without-secrets", id, rule)
	if declined := must(owedreplay.Of(m.admin.Service.Mesh).Decline(t.Context()))(t); declined != 1 {
		t.Errorf("%d replays were owed, want 1", declined)
	}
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
	before := len(must(m.Streams(t.Context()))(t))
	code, out, errs := runCommand(t, "recover", "--yes", "--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString())
	if after := len(must(m.Streams(t.Context()))(t)); code != exitOK || after != before {
		t.Errorf("code %d, and %d streams in place of %d: %s%s", code, after, before, out, errs)
	}
}
