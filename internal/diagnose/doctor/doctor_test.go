package doctor_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

// patient is a whole mesh of its own.
type patient struct {
	*meshtest.Env
	t      *testing.T
	cfg    doctor.Config
	server *natsd.Server
}

func newPatient(t *testing.T) *patient {
	t.Helper()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	return &patient{env, t, doctor.Config{DatabaseURL: env.Pool.Config().ConnString(), ConnectNATS: connect(server.URL()), Timeout: 20 * time.Second}, server}
}

func connect(url string) func(context.Context) (*nats.Conn, error) {
	return func(context.Context) (*nats.Conn, error) {
		return mesh.Connect(url, nats.RetryOnFailedConnect(false), nats.Timeout(meshtest.Patience))
	}
}

func (p *patient) exec(sql string) {
	p.t.Helper()
	if _, err := p.Pool.Exec(p.t.Context(), sql); err != nil {
		p.t.Fatalf("%s: %v", sql, err)
	}
}

func (p *patient) serve() (stop func()) {
	p.t.Helper()
	r, stop := p.Relay(outbox.RelayConfig{})
	meshtest.Await(p.t, "the relay to work", func() bool { return r.Stats().Active })
	return stop
}

// examine decodes the report as a script would; by check and subject.
func examine(t *testing.T, cfg doctor.Config) (doctor.Report, map[string]doctor.Finding) {
	t.Helper()
	data, err := json.Marshal(doctor.Run(t.Context(), cfg))
	if err != nil {
		t.Fatal(err)
	}
	var r doctor.Report
	if err := json.Unmarshal(data, &r); err != nil {
		t.Fatal(err)
	}
	by := map[string]doctor.Finding{}
	for _, f := range r.Findings {
		by[strings.TrimSpace(f.Check+" "+f.Subject)] = f
		if f.Level != doctor.OK && f.Advice == "" {
			t.Errorf("%s gives no advice: %+v", f.Check, f)
		}
	}
	return r, by
}

// examineUntil examines again while a finding is one that a stall of some seconds causes too.
func examineUntil(t *testing.T, cfg doctor.Config, what string, holds func(map[string]doctor.Finding) bool) (r doctor.Report, by map[string]doctor.Finding) {
	t.Helper()
	meshtest.Await(t, what, func() bool {
		r, by = examine(t, cfg)
		return holds(by)
	})
	return r, by
}

// examineRights allows for a server that did not tell the user's rights within the 2 s that doctor waits.
func examineRights(t *testing.T, cfg doctor.Config) (doctor.Report, map[string]doctor.Finding) {
	t.Helper()
	return examineUntil(t, cfg, "the rights to be known", func(by map[string]doctor.Finding) bool {
		return !strings.Contains(by["nats.permissions"].Found, "are unknown")
	})
}

// expect checks the line of one thing.
func expect(t *testing.T, by map[string]doctor.Finding, name, level, found string) doctor.Finding {
	t.Helper()
	f, there := by[name]
	if !there || f.Level != level || !strings.Contains(f.Found, found) {
		t.Errorf("%s: %+v, want %s with %q", name, f, level, found)
	}
	return f
}

func succeed(context.Context, mesh.Delivery[[]byte]) error { return nil }

func TestSchemaThatIsMissingOldOrNew(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t, nil)
	cfg := doctor.Config{DatabaseURL: url, Timeout: meshtest.Patience}
	_, by := examine(t, cfg)
	f := expect(t, by, "schema.migrations", doctor.Error, "no outbox in schema mesh")
	if !strings.Contains(f.Advice, "jetmesh migrate up") || by["outbox.table"].Check != "" {
		t.Errorf("got %+v, want the advice jetmesh migrate up, and no outbox.table", by)
	}
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if err := errors.Join(outbox.Migrate(t.Context(), conn), outbox.DefaultSchema.MigrateDown(t.Context(), conn, 1, true)); err != nil {
		t.Fatal(err)
	}
	_, by = examine(t, cfg)
	if f := expect(t, by, "schema.migrations", doctor.Error, "version 1 of"); f.Facts["version"] != 1.0 {
		t.Errorf("got %+v, want the fact version = 1", f)
	}
	if _, err := conn.Exec(t.Context(), `update mesh.schema_version set checksum = 'x'`); err != nil {
		t.Fatal(err)
	}
	_, by = examine(t, cfg)
	expect(t, by, "schema.migrations", doctor.Error, "checksum")
}

// A disabled endpoint needs no process, and no advice may lose its events.
func TestWebhookEndpointsThatAreDisabled(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	m, err := mesh.New(p.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	owner := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed)
	owner.Name = "hook_1"
	process, stop := p.Handle(owner)
	if err := engine.Of(process).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	stop()
	meshtest.Await(t, "the owner's last pull to end", func() bool { // doctor takes it for a process
		durable, err := m.JetStream().Consumer(t.Context(), m.Names.EventsStream(), m.Names.OwnerDurable("hook_1"))
		return err == nil && durable.CachedInfo().NumWaiting == 0
	})
	_, by := examine(t, p.cfg)
	expect(t, by, "webhooks", doctor.OK, "no endpoint is disabled")
	if f := expect(t, by, "subscription.lag hook_1", doctor.Warning, "has no process"); !strings.Contains(f.Advice, "role webhook") {
		t.Errorf("got advice %q, want it to name the role webhook", f.Advice)
	}
	states := webhook.NewStates(m)
	for _, of := range []struct{ subscription, endpoint string }{{"hook_1", "default"}, {"partners", "billing"}} {
		if _, err := states.Disable(t.Context(), of.subscription, of.endpoint, "ann", "they move"); err != nil {
			t.Fatal(err)
		}
	}
	_, by = examine(t, p.cfg)
	expect(t, by, "subscription.lag hook_1", doctor.OK, "its webhook endpoint is disabled")
	for _, id := range []string{"1", "partners.billing"} {
		if f := expect(t, by, "webhooks "+id, doctor.Warning, "is disabled: they move; by ann"); !strings.Contains(f.Advice, "jetmesh webhooks enable "+id) {
			t.Errorf("got advice %q, want jetmesh webhooks enable %s", f.Advice, id)
		}
	}

	floors := engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}
	for id, state := range map[string]string{"2": `{"failingSince":"2026-01-01T00:00:00Z"}`, "3": `{"pausedUntil":"2999-01-01T00:00:00Z"}`} {
		if _, err := floors.Put(t.Context(), "endpoint.hook_"+id+".default", []byte(state), 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	if hookqueue.Of(m).Register(t.Context(), "hook_4", nil) != nil || hookqueue.Of(m).AddGap(t.Context(), "hook_4", hookqueue.Gap{}) != nil {
		t.Fatal("cannot set up a queue with a gap")
	}
	_, by = examine(t, p.cfg)
	expect(t, by, "webhooks", doctor.Warning, "no process is delivering")
	expect(t, by, "webhooks 2", doctor.Warning, "every request has failed")
	expect(t, by, "webhooks 3", doctor.Warning, "asked for a pause until 2999-01-01")
	expect(t, by, "webhooks 4", doctor.Warning, "its queue was full")
}

// Processes may differ during a deploy, and not for longer.
func TestProcessesThatDoNotBelongTogether(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve() // it makes the streams
	m, err := mesh.New(p.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	process := func(instance, program string, since time.Duration, retries int) {
		t.Helper()
		now := time.Now()
		data, err := json.Marshal(roster.Process{Instance: instance, Program: program, StartedAt: now.Add(-since), SeenAt: now,
			Subscriptions: []roster.SubscriptionInfo{{Name: "orders", MaxRetries: retries}}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.JetStream().Publish(t.Context(), "$KV."+m.Names.FloorsBucket()+".process."+instance, data); err != nil {
			t.Fatal(err)
		}
	}
	process("old", "acme/shop", 24*time.Hour, 10)
	process("new", "acme/shop", time.Minute, 3)
	if _, by := examine(t, p.cfg); by["subscription.programs orders"].Level != "" || by["subscription.settings orders"].Level != "" {
		t.Errorf("got %+v, want no clash during a deploy", by)
	}
	process("other", "acme/billing", time.Hour, 3)
	_, by := examine(t, p.cfg)
	expect(t, by, "subscription.programs orders", doctor.Warning, "acme/billing, acme/shop")
	expect(t, by, "subscription.settings orders", doctor.Warning, "3 10")
}

// Each role's user may do its work; one that lacks a subject is told which.
func TestPermissionsThatAreMissing(t *testing.T) {
	t.Parallel()
	names, err := mesh.NewNames("")
	if err != nil {
		t.Fatal(err)
	}
	quote := func(subjects []string) string { return `["` + strings.Join(subjects, `", "`) + `"]` }
	admin := names.Permissions(mesh.RoleAdmin)
	relay := names.Permissions(mesh.RoleRelay)
	conf := fmt.Sprintf(`jetstream { max_memory_store: 64MB, max_file_store: 4GB }
		authorization { users: [
			{ user: god, password: x }
			{ user: admin, password: x, permissions: { publish: { allow: %s }, subscribe: { allow: ["_INBOX_admin.>"] } } }
			{ user: relay, password: x, permissions: { publish: { allow: %s }, subscribe: { allow: ["_INBOX_relay.>"] } } }
			{ user: mute, password: x, permissions: { publish: { allow: %s, deny: ["mesh.events.orders.>"] }, subscribe: { allow: ["_INBOX.>"] } } }
			{ user: nobody, password: x, permissions: { publish: { allow: ["mesh.events.>"] }, subscribe: { allow: ["_INBOX_nobody.>"] } } }
		] }`, quote(admin.Publish), quote(relay.Publish), quote(relay.Publish))
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(conf)})
	as := func(user string) doctor.Config {
		return doctor.Config{ConnectNATS: connect(strings.Replace(server.URL(), "://", "://"+user+":x@", 1)), Timeout: 20 * time.Second}
	}
	nc, err := as("god").ConnectNATS(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.On(t, nil, nc)
	_, by := examineRights(t, as("god"))
	expect(t, by, "nats.permissions", doctor.OK, "permissions of every role")
	r, by := examineRights(t, as("admin"))
	expect(t, by, "nats.permissions", doctor.OK, "for admin")
	if r.Errors != 0 {
		t.Errorf("got %+v, want no errors for the admin user", r)
	}
	r, by = examineRights(t, as("relay"))
	expect(t, by, "nats.permissions", doctor.OK, "for relay")
	expect(t, by, "subscription", doctor.OK, "")
	if r.Errors != 0 {
		t.Errorf("got %+v, want no errors for the relay user", r)
	}
	_, by = examineRights(t, as("mute"))
	f := expect(t, by, "nats.permissions", doctor.Error, "for the role relay it lacks mesh.events.>")
	if f.Facts["role"] != "relay" {
		t.Errorf("got %+v, want the fact role = relay", f)
	}
	cfg := as("admin")
	cfg.Prefix = "shop" // another mesh, of which this user may nothing: three of many are named
	_, by = examineRights(t, cfg)
	f = expect(t, by, "nats.permissions", doctor.Error, " more")
	if lacks, _ := f.Facts["lacks"].([]any); len(lacks) < 20 || strings.Count(f.Found, "SHOP_") > 3 {
		t.Errorf("got %+v, want at least 20 missing permissions, at most three of them in the text", f)
	}
	if f := expect(t, by, "streams.configuration", doctor.Warning, "and 10 more"); strings.Count(f.Found, "may not publish") != 3 {
		t.Errorf("got %q, want exactly three denials", f.Found)
	}
	cfg = as("nobody")
	cfg.Timeout = 2 * time.Second // everything is denied, and some of it by silence
	_, by = examine(t, cfg)
	expect(t, by, "nats.permissions", doctor.Warning, "are unknown")
}
