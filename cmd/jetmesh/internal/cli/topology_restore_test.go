//go:build full

package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

const (
	backupKey      = meshtest.BackupKey
	otherBackupKey = "YmFja3VwIGtleSBvZiBub2JvZHkgaGVyZSwgMzIgYnk="
)

// A lossyMesh is operated on a NATS server whose store a test can wipe.
type lossyMesh struct {
	*operatedMesh
	server *natsd.Child
	store  string
}

func lossy(t *testing.T, key string) *lossyMesh {
	t.Helper()
	m := &lossyMesh{store: filepath.Join(t.TempDir(), "store")}
	m.server = natstest.Child(t, "-store", m.store)
	nc, err := mesh.Connect(m.server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	m.operatedMesh = operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), func(cfg *admin.Config) {
		cfg.BackupKey = key
		cfg.Webhooks = webhook.ClientConfig{Resolver: meshtest.NoNames{}, AllowedHosts: []string{"127.0.0.1"}}
	})
	setVariable(t, "JETMESH_NATS_URL", m.server.URL())
	setVariable(t, "JETMESH_DATABASE_URL", m.Pool.Config().ConnString())
	setVariable(t, "JETMESH_BACKUP_KEY", key)
	return m
}

// loseStore wipes the server's folder.
func (m *lossyMesh) loseStore() {
	m.t.Helper()
	m.server.Kill()
	if err := os.RemoveAll(m.store); err != nil {
		m.t.Fatal(err)
	}
	if err := m.server.Restart(m.t.Context()); err != nil {
		m.t.Fatal(err)
	}
	meshtest.Await(m.t, "the connection to be back", m.NC.IsConnected)
}

// status is that of an answer to a token.
func (m *lossyMesh) status(token string) int {
	m.t.Helper()
	req, err := http.NewRequestWithContext(m.t.Context(), "GET", m.url+"/api/v1/admin/outbox/notification-rules", nil)
	if err != nil {
		m.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	answer, err := http.DefaultClient.Do(req)
	if err != nil {
		m.t.Fatal(err)
	}
	answer.Body.Close()
	return answer.StatusCode
}

// configured is everything that people configured, as the commands list it.
func (m *lossyMesh) configured() string {
	m.t.Helper()
	var tokens []map[string]any
	if err := json.Unmarshal([]byte(m.expect(exitOK, "", "", "token ls -o json")), &tokens); err != nil {
		m.t.Fatal(err)
	}
	for _, token := range tokens {
		delete(token, "lastUsedAt")
	}
	text, err := json.Marshal(tokens)
	if err != nil {
		m.t.Fatal(err)
	}
	// The counts change when a restored queue is refilled, and are unknown until the server has read them.
	backlog := regexp.MustCompile(`(?s),\s*"(pending|waiting)": \d+|,\s*"(incomplete|waitingUnknown)": true|"health": \{.*?\n      \}`)
	return string(text) + m.expect(exitOK, "", "", "rules ls -o json") + backlog.ReplaceAllString(m.expect(exitOK, "", "", "webhooks ls -o json"), "")
}

func (m *lossyMesh) readyz() string {
	m.t.Helper()
	answer, err := http.Get(m.url + "/readyz")
	if err != nil {
		m.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	return answer.Status + "\n" + string(text)
}

// idOf is that of the line of a list that names something.
func (m *lossyMesh) idOf(name, list string) string {
	m.t.Helper()
	for line := range strings.Lines(m.expect(exitOK, name, "", list)) {
		if strings.Contains(line, name) {
			return strings.Fields(line)[0]
		}
	}
	return ""
}

// Tokens, rules and endpoints come back after the loss of the NATS store, exactly as they were: what was revoked, deleted or disabled stays so,
// and requests are signed with the old secret.
//
//test:slow
func TestRestoreBringsBackWhatPeopleConfigured(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	var signed webhookReceiver
	receiver := httptest.NewServer(&signed)
	defer receiver.Close()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(receiverSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	good := m.expect(exitOK, "mesh_", "", "token create --name good --permission *")
	revoked := m.expect(exitOK, "mesh_", "", "token create --name leaked --permission *")
	m.expect(exitOK, "revoked", "", "token revoke "+m.idOf("leaked", "token ls"))
	m.expect(exitOK, "was created", "", "rules create --name on-call --source saga.dead --to email:ops@example.com --to chat:https://chat.example.com/s3cr3t")
	for _, name := range []string{"acme", "gone", "paused"} {
		m.expect(exitOK, "was created", "", "webhooks create --subscriber orders --header X-Key=s3cr3t --name "+name+" --url "+receiver.URL+"/s3cr3t --secret-file "+secret)
	}
	m.expect(exitOK, "", "", "webhooks rm "+m.idOf("gone", "webhooks ls"))
	m.expect(exitOK, "", "", "webhooks disable "+m.idOf("paused", "webhooks ls"))
	_, stopRelay := m.Relay(outbox.RelayConfig{})
	waiting := m.Write(meshtest.Event("orders"))[0].Row.ID
	m.AwaitStatus(waiting, outbox.StatusDispatched) // only the router knows that it still waits
	stopRelay()
	before := m.configured()
	m.expect(exitOK, "nothing to restore", "", "topology restore")

	var clear bool
	err := m.Pool.QueryRow(t.Context(), `select bool_or(b::text like '%s3cr3t%' or position('s3cr3t'::bytea in sealed) > 0) from mesh.admin_backup b`).Scan(&clear)
	if err != nil || clear {
		t.Errorf("a secret stands in the table: %t, %v", clear, err)
	}

	m.loseStore()
	var said string // one answer: a later look that times out takes the streams for present
	meshtest.Await(t, "the server not to be ready", func() bool {
		said = m.readyz()
		return strings.Contains(said, "13 streams do not exist: run `jetmesh topology apply`")
	})
	if !strings.HasPrefix(said, "503") || !strings.Contains(said, "KV_mesh-admin") || !strings.Contains(said, "`jetmesh topology restore`") {
		t.Errorf("/readyz says %s", said)
	}
	m.expect(exitFailure, "", "run `jetmesh topology apply`", "topology restore")
	meshtest.On(t, m.Pool, m.NC) // makes the streams anew
	meshtest.Await(t, "the server to be ready", func() bool { return strings.HasPrefix(m.readyz(), "200") })
	meshtest.Await(t, "the token to be unknown", func() bool { return m.status(good) == 401 })
	meshtest.Await(t, "doctor to name the loss", func() bool {
		_, out, _ := runCommand(t, "doctor")
		return strings.Contains(out, "admin.backup") && strings.Contains(out, "jetmesh topology restore")
	})
	setVariable(t, "JETMESH_BACKUP_KEY", otherBackupKey)
	m.expect(exitFailure, "encrypted with another key", "were not restored", "topology restore")
	setVariable(t, "JETMESH_BACKUP_KEY", backupKey)
	m.expect(exitOK, "(on-call)", "", "topology restore")

	meshtest.Await(t, "the old token to be good", func() bool { return m.status(good) == 200 })
	if status := m.status(revoked); status != 401 {
		t.Errorf("the revoked token is answered %d", status)
	}
	if after := m.configured(); after != before {
		t.Errorf("it was\n%s\nand is\n%s", before, after)
	}
	m.expect(exitOK, "was updated", "", "rules update --name night-shift "+m.idOf("on-call", "rules ls"))
	m.expect(exitOK, "", "", "webhooks rm "+m.idOf("paused", "webhooks ls"))
	before = m.configured()
	m.expect(exitOK, "nothing to restore", "", "topology restore")
	if after := m.configured(); after != before {
		t.Errorf("again: it was\n%s\nand is\n%s", before, after)
	}

	m.Relay(outbox.RelayConfig{})
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: m.NC, Mesh: mesh.Config{Logger: m.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	m.Run("runner of endpoints", runner.Run)
	id := m.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the endpoint to have a signed event", func() bool { return signed.has(id) })
	meshtest.Await(t, "the webhook that was waiting", func() bool { return signed.has(waiting) })
}

const receiverSecret = "s3cr3t of the receiver"

// A webhookReceiver takes what is signed with its secret.
type webhookReceiver struct{ ids sync.Map }

func (r *webhookReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if _, err := webhook.Verify(req, receiverSecret); err != nil || req.Header.Get("X-Key") != "s3cr3t" || req.URL.Path != "/s3cr3t" {
		http.Error(w, "who are you?", http.StatusUnauthorized)
		return
	}
	r.ids.Store(req.Header.Get(webhook.HeaderEventID), true)
}

func (r *webhookReceiver) has(id string) bool {
	_, ok := r.ids.Load(id)
	return ok
}

// From copies that were made without a key, everything but secrets comes back. What lacks one is disabled until it is given again.
func TestRestoreWithoutABackupKey(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(receiverSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	m.expect(exitOK, "was created", "", "webhooks create --name acme --subscriber orders --type order.* --url https://hooks.example.com/s3cr3t --header X-Key=s3cr3t --secret-file "+secret)
	m.expect(exitOK, "was created", "", "rules create --name on-call --source saga.dead --to chat:https://chat.example.com/s3cr3t")
	m.loseStore()
	must(m.Pool.Exec(t.Context(), `update mesh.admin_backup set sealed = null, sealed_by = '' where sealed is not null`))(t)
	meshtest.On(t, m.Pool, m.NC)
	m.expect(exitOK, "(ann)", "", "topology restore")
	meshtest.Await(t, "the server to know its token", func() bool { return m.status(clitest.Variable(t, "JETMESH_TOKEN")) == 200 })

	id := m.idOf("acme", "webhooks ls")
	m.expect(exitOK, "restored without its secrets", "", "webhooks show "+id)
	m.expect(exitUsage, "", "url is masked", "webhooks enable "+id)
	m.expect(exitUsage, "", "X-Key", "webhooks update "+id+" --url https://hooks.example.com/s3cr3t --secret-file "+secret)
	m.expect(exitOK, "was updated", "", "webhooks update "+id+" --url https://hooks.example.com/s3cr3t --header X-Key=s3cr3t --secret-file "+secret)
	m.expect(exitOK, "", "", "webhooks enable "+id)
	stored, err := m.admin.Service.Endpoints.Get(t.Context(), id)
	if err != nil || stored.Settings.Secrets[0].Value != receiverSecret || stored.Consumers[0] != "orders" || stored.Types[0] != "order.*" {
		t.Errorf("want the endpoint with its secret, consumer and types, got %+v, %v", stored, err)
	}
	rule := m.idOf("on-call", "rules ls")
	m.expect(exitOK, "no", "", "rules show "+rule)
	m.expect(exitOK, "was updated", "", "rules update "+rule+" --enabled --to chat:https://chat.example.com/s3cr3t")

	setVariable(t, "JETMESH_BACKUP_KEY", "c2hvcnQ=")
	for _, command := range []string{"topology restore", "serve --roles admin"} {
		m.expect(exitUsage, "", "JETMESH_BACKUP_KEY must be 32 random bytes in base64: `openssl rand -base64 32` makes a key", command)
	}
}

// A relay that may make no stream is not ready while one is missing, and says who makes it.
//
//test:slow
func TestReadyzNamesMissingStreams(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	relay := clitest.ServeMonitored(t, env.Pool.Config().ConnString(), roles.URL(mesh.RoleRelay))
	relay.Await("/readyz", 200, "ready")
	js, err := jetstream.New(env.NC)
	if err == nil {
		err = js.DeleteStream(t.Context(), "KV_mesh-rules")
	}
	if err != nil {
		t.Fatal(err)
	}
	relay.Await("/readyz", 503, "stream KV_mesh-rules does not exist: run `jetmesh topology apply` as the admin user")
	meshtest.On(t, env.Pool, env.NC)
	relay.Await("/readyz", 200, "ready")
}

// The copy of what people configured is for the owner of the schema, whatever rights others have to its other tables.
func TestNobodyElseReadsTheBackup(t *testing.T) {
	t.Parallel()
	db := clitest.NewSecuredDatabase(t)
	readers := func() (roles []string) {
		t.Helper()
		err := db.Pool.QueryRow(t.Context(), `select array_agg(split_part(rolname, '_', 1) order by rolname) from pg_roles
			where rolname like '%' || current_database() and has_table_privilege(rolname, 'mesh.admin_backup', 'select')`).Scan(&roles)
		if err != nil {
			t.Fatal(err)
		}
		return roles
	}
	db.Exec(`alter default privileges for role relay grant select on tables to watcher`)
	if code, _, errs := runCommand(t, "migrate", "up", "--database-url", db.URL("relay")); code != exitOK {
		t.Fatalf("migrate up: exit code %d, want 0: %s", code, errs)
	}
	if roles := readers(); !slices.Equal(roles, []string{"relay"}) {
		t.Errorf("after the migration %q read it", roles)
	}
	db.Exec(`drop table mesh.admin_backup; delete from mesh.schema_addition where version >= (select version from mesh.schema_addition where name = 'backup')`)
	if code, _, errs := runCommand(t, "migrate", "up", "--database-url", db.Pool.Config().ConnString()); code != exitOK { // by a superuser
		t.Fatalf("migrate up: exit code %d, want 0: %s", code, errs)
	}
	for kind, user := range map[string]string{"service": "app", "doctor": "watcher"} {
		if code, _, errs := runCommand(t, "migrate", "grants", kind, user+"_"+db.Pool.Config().ConnConfig.Database, "--apply", "--database-url", db.Pool.Config().ConnString()); code != exitOK {
			t.Fatalf("migrate grants: exit code %d, want 0: %s", code, errs)
		}
	}
	if roles := readers(); !slices.Equal(roles, []string{"relay"}) {
		t.Errorf("with the grants of the command %q read it", roles)
	}
}
