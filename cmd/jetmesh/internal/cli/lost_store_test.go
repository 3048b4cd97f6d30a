//go:build full

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// recoverStore runs `jetmesh recover`, and waits until the admin server knows its token again.
func (m *lossyMesh) recoverStore() {
	m.t.Helper()
	m.expect(exitOK, "", "", "recover --yes --reason recovery")
	meshtest.Await(m.t, "the server to know its token", func() bool { return m.status(clitest.Variable(m.t, "JETMESH_TOKEN")) == 200 })
}

// reasons reads the audit log in pages of two, and returns the reason and the outcome of each entry that has a reason.
func (m *lossyMesh) reasons(p client.ListAuditParams) (list []string) {
	m.t.Helper()
	api := must(client.New(client.Config{URL: m.url, Token: clitest.Variable(m.t, "JETMESH_TOKEN")}))(m.t)
	p.Limit = 2
	for {
		page := must(api.ListAudit(m.t.Context(), p))(m.t)
		for _, e := range page.Items {
			if e.Reason != "" {
				list = append(list, e.Reason+" "+string(e.Outcome))
			}
		}
		if page.NextCursor == "" {
			return list
		}
		p.Cursor = page.NextCursor
	}
}

// storeAuditEntry stores an entry in NATS alone.
func (m *lossyMesh) storeAuditEntry(reason, outcome string, age time.Duration) {
	m.t.Helper()
	own := m.admin.Service.Mesh
	e := client.AuditEntry{At: time.Now().Add(-age), Actor: "bob", Action: "skipEvent", Reason: reason, RequestId: reason, Outcome: client.AuditEntryOutcome(outcome)}
	must(own.JetStream().Publish(m.t.Context(), own.Names.AuditSubject("bob", outcome), must(json.Marshal(e))(m.t)))(m.t)
}

func TestAuditLogSurvivesALostStore(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	m.storeAuditEntry("expired", "ok", 100*365*24*time.Hour)
	m.storeAuditEntry("died\x00", "begun", 3*time.Hour)
	for _, reason := range []string{"old1", "old2", "old3"} {
		m.storeAuditEntry(reason, "begun", 2*time.Hour)
		m.storeAuditEntry(reason, "ok", 2*time.Hour-time.Second)
		time.Sleep(time.Millisecond)
	}
	m.expect(exitOK, "mesh_", "", "token create --name bob --permission * --reason shell")
	m.expect(exitOK, "", "", "events skip --reason api "+m.Write(meshtest.Event("orders"))[0].Row.ID)

	m.loseStore()
	m.recoverStore()
	want := []string{"recovery ok", "api ok", "shell ok", "old3 ok", "old2 ok", "old1 ok", "died\x00 failed"}
	if got := m.reasons(client.ListAuditParams{}); !slices.Equal(got, want) {
		t.Fatalf("the audit log has %q, want %q", got, want)
	}
	period := client.ListAuditParams{Actor: "bob", From: time.Now().Add(-150 * time.Minute), To: time.Now().Add(-time.Hour)}
	if got := m.reasons(period); !slices.Equal(got, want[3:6]) {
		t.Errorf("the period has %q, want %q", got, want[3:6])
	}

	m.loseStore()
	m.recoverStore()
	want = slices.Insert(want, 0, "recovery ok")
	if got := m.reasons(client.ListAuditParams{}); !slices.Equal(got, want) {
		t.Errorf("after a second loss the audit log has %q, want %q", got, want)
	}
}

func TestAuditLogSurvivesARollbackOfNATS(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	earlier := filepath.Join(t.TempDir(), "earlier")
	restart := func(meanwhile func() error) {
		t.Helper()
		before := m.NC.Stats().Reconnects
		m.server.Kill()
		if err := errors.Join(meanwhile(), m.server.Restart(t.Context())); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the connection to be back", func() bool { return m.NC.Stats().Reconnects > before && m.NC.IsConnected() })
	}
	act := func(reason string) {
		m.expect(exitOK, "mesh_", "", "token create --permission * --name "+reason+" --reason "+reason)
	}
	act("kept")
	restart(func() error { return os.CopyFS(earlier, os.DirFS(m.store)) })
	act("lost")
	restart(func() error { return errors.Join(os.RemoveAll(m.store), os.CopyFS(m.store, os.DirFS(earlier))) })
	act("new") // its entries get the sequences of the lost ones

	if got, want := m.reasons(client.ListAuditParams{}), []string{"new ok", "lost ok", "kept ok"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
}

// refunds records the runs of an executor.
type refunds struct {
	mu   sync.Mutex
	runs []string
}

func (r *refunds) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(slices.Values(r.runs))
}

func (r *refunds) start(env *meshtest.Env) (stop func()) {
	x := command.NewExecutor(env.NewMesh(), command.ExecutorConfig{})
	x.Handle(command.OnRaw("refunds", "refund", func(_ context.Context, d command.Delivery[[]byte]) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.runs = append(r.runs, strings.Trim(string(d.Data), `"`))
		return nil
	}))
	return env.Run("executor", x.Run)
}

func (m *lossyMesh) refund(name string) (id string) {
	m.t.Helper()
	line := fmt.Sprintf(`commands enqueue --subscriber refunds --type refund --aggregate-type Order --aggregate-id %s --key refund:%[1]s --payload "%[1]s"`, name)
	return answers[client.CommandEnqueued](m.operatedMesh, exitOK, line)[0].Record.Id
}

// oldRefund stores a command in NATS alone, as if an hour ago.
func (m *lossyMesh) oldRefund(name string) (id string) {
	t, s := m.t, m.admin.Service
	t.Helper()
	at := time.Now().Add(-time.Hour)
	cmd := command.Command{ID: uuid.NewString(), Consumer: "refunds", Type: "refund", AggregateType: "Order", AggregateID: name, Payload: []byte(`"` + name + `"`),
		ContentType: mesh.DefaultContentType, TraceID: "trace", MaxRetries: 10, Status: command.StatusPending, CreatedAt: at, UpdatedAt: at}
	must(s.Mesh.JetStream().Publish(t.Context(), "$KV."+s.Mesh.Names.CommandsBucket()+"."+cmd.ID, must(json.Marshal(cmd))(t)))(t)
	return cmd.ID
}

func awaitCommandRow(t *testing.T, env *meshtest.Env, id string, ended bool) {
	t.Helper()
	meshtest.Await(t, fmt.Sprint("the command's row to have ended: ", ended), func() bool {
		return must(env.Pool.Exec(t.Context(), `select from mesh.outbox where id = $1 and command_ended = $2`, id, ended))(t).RowsAffected() == 1
	})
}

func TestCommandsOfOperatorsSurviveALostStore(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	relay, stopRelay := m.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the outbox to have its id", func() bool { return relay.Stats().Active })
	stopRelay() // so that only the admin server can note the ends
	var got refunds
	stopExecutor := got.start(m.Env)
	ran := m.refund("ran")
	meshtest.Await(t, "the first command to succeed", func() bool {
		cmd, _, err := m.admin.Service.Commands.Get(t.Context(), ran)
		return err == nil && cmd.Status == command.StatusSucceeded
	})
	stopExecutor()
	skipped, handled, replayed := m.refund("skipped"), m.refund("handled"), m.refund("replayed")
	m.refund("erased")
	m.expect(exitOK, "", "", "commands skip "+skipped)
	m.expect(exitOK, "", "", "commands mark-handled "+handled)
	m.expect(exitOK, "", "", "commands skip "+replayed)
	m.expect(exitOK, "", "", "erase Order erased --skip-unfinished --yes")
	meshtest.Await(t, "the ends to reach Postgres", func() bool {
		return must(m.Pool.Exec(t.Context(), `select from mesh.outbox where not command_ended`))(t).RowsAffected() == 0
	})
	m.expect(exitOK, "", "", "commands replay "+replayed)
	waiting := m.refund("waiting")
	if must(m.Pool.Exec(t.Context(), `select from mesh.outbox where aggregate_id = 'erased' and payload <> ''`))(t).RowsAffected() > 0 {
		t.Error("the erased command's payload is still in Postgres")
	}
	if _, _, err := operator.DefaultSchema.Get(t.Context(), m.Pool, waiting); err != nil {
		t.Errorf("only NATS has the command: %v", err)
	} else {
		awaitCommandRow(t, m.Env, replayed, false)
	}

	m.loseStore()
	m.recoverStore()
	m.Relay(outbox.RelayConfig{})
	got.start(m.Env)
	awaitCommandRow(t, m.Env, waiting, true)
	awaitCommandRow(t, m.Env, replayed, true)
	meshtest.Await(t, "the outbox to be idle", func() bool {
		return must(m.Pool.Exec(t.Context(), `select from mesh.outbox where status <> 'dispatched' or not command_ended`))(t).RowsAffected() == 0
	})
	if want := []string{"ran", "replayed", "waiting"}; !slices.Equal(got.all(), want) {
		t.Errorf("the executor ran %q, want %q", got.all(), want)
	}
}

func TestAnyAdminServerCopiesACommandThatOnlyNATSHas(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	id := m.oldRefund("old")
	second := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	second.NC = m.NC
	second.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the second outbox to have a source id", func() bool {
		return must(operator.DefaultSchema.Sources(t.Context(), second.Pool))(t).Source != ""
	})
	operatedOn(t, second, func(cfg *admin.Config) { cfg.OutboxName = "billing" })
	awaitCommandRow(t, second, id, false)
	m.Relay(outbox.RelayConfig{}) // only now, or its admin server might have made the copy
	meshtest.Await(t, "an erasure to name the other outbox", func() bool {
		report, err := admin.Eraser{DB: m.Pool, Mesh: m.admin.Service.Mesh, DryRun: true}.Erase(t.Context(), "Order", "old")
		return err == nil && len(report.OtherOutboxes) == 1
	})

	m.loseStore()
	meshtest.On(t, m.Pool, m.NC)
	var got refunds
	got.start(m.Env)
	awaitCommandRow(t, second, id, true)
	if want := []string{"old"}; !slices.Equal(got.all(), want) {
		t.Errorf("the executor ran %q, want %q", got.all(), want)
	}
}

func TestNoSecretIsStoredWithoutABackupKey(t *testing.T) {
	t.Parallel()
	m := lossy(t, "")
	const remedy = "openssl rand -base64 32"
	s := m.admin.Service
	id := must(s.Endpoints.Create(t.Context(), endpoints.Endpoint{Name: "stored", Consumers: []string{"orders"}, Settings: webhook.Endpoint{
		URL: "https://hooks.example.com/s3cr3t", Headers: map[string]string{"X-Key": "s3cr3t"}, Secrets: []webhook.Secret{{Value: receiverSecret}},
	}}, "ann"))(t).ID
	m.expect(exitOK, "was created", "", "rules create --name mail --source saga.dead --to email:ops@example.com")
	rule := m.idOf("mail", "rules ls")

	for _, line := range []string{
		"webhooks create --name acme --subscriber orders --url https://hooks.example.com/in",
		"webhooks update " + id + " --url https://hooks.example.com/other",
		"webhooks update " + id + " --header X-Key=other",
		"webhooks rotate " + id,
		"rules create --name chat --source saga.dead --to chat:https://chat.example.com/s3cr3t",
		"rules update " + rule + " --to chat:https://chat.example.com/s3cr3t",
	} {
		m.expect(exitUsage, "", remedy, line)
	}
	for _, line := range []string{"webhooks update " + id + " --name renamed", "webhooks disable " + id, "webhooks enable " + id, "rules update " + rule + " --name renamed"} {
		m.expect(exitOK, "", "", line)
	}
	if e := must(s.Endpoints.Get(t.Context(), id))(t); e.Name != "renamed" || e.Settings.Secrets[0].Value != receiverSecret || e.Settings.Headers["X-Key"] != "s3cr3t" {
		t.Errorf("the stored endpoint is %+v, want it renamed and with its secrets", e)
	}
}

//test:slow
func TestOperatorsActWhilePostgresTakesNoCopy(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	relay, _ := m.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the outbox to have its id", func() bool { return relay.Stats().Active })
	must(m.Pool.Exec(t.Context(), `
		create function refuse() returns trigger language plpgsql as $$ begin raise disk_full; end $$;
		create trigger refuse before insert on mesh.admin_backup execute function refuse();
		create trigger refuse before insert on mesh.outbox execute function refuse()`))(t)
	m.expect(exitOK, "", "", "commands skip --reason meanwhile "+m.refund("skipped"))
	const many = 4100 // more than two batches
	for i := range many {
		m.storeAuditEntry(fmt.Sprint(i), "ok", time.Hour)
	}
	must(m.Pool.Exec(t.Context(), `drop function refuse cascade`))(t)
	copies := func(bucket string) int64 {
		return must(m.Pool.Exec(t.Context(), `select from mesh.admin_backup where bucket = $1`, "MESH_AUDIT."+bucket))(t).RowsAffected()
	}
	meshtest.Await(t, "the admin server to catch up", func() bool { return copies("stored") == many+4 })

	m.loseStore()
	meshtest.On(t, m.Pool, m.NC)
	meshtest.Await(t, "the admin server to note the loss", func() bool { return copies("lost") == many+4 })
	m.recoverStore()
	if got, want := m.reasons(client.ListAuditParams{Actor: "ann"}), []string{"meanwhile ok"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
}
