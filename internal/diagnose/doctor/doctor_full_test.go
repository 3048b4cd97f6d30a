//go:build full

package doctor_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// examineServed allows for a relay that stood still past its lease, and takes it anew.
func examineServed(t *testing.T, cfg doctor.Config) (doctor.Report, map[string]doctor.Finding) {
	t.Helper()
	return examineUntil(t, cfg, "the lease to be held", func(by map[string]doctor.Finding) bool { return by["relay.lease"].Facts["held"] != false })
}

func TestMissingAndDisabledTriggersAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	_, by := examine(t, p.cfg)
	expect(t, by, "schema.safeguards", doctor.OK, "all triggers")
	p.exec(`drop trigger second_note on mesh.inbox; alter table mesh.outbox disable trigger reopen_copy`)
	_, by = examine(t, p.cfg)
	expect(t, by, "schema.safeguards", doctor.Error, "trigger reopen_copy of table outbox is disabled; trigger second_note of table inbox is missing")
}

func TestIndexesThatAreNotBuiltAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.exec(`drop index mesh.outbox_created`)
	p.exec(`update pg_index set indisvalid = false where indexrelid = 'mesh.outbox_kind'::regclass`) // as an interrupted build leaves it
	_, by := examine(t, p.cfg)
	f := expect(t, by, "schema.indexes", doctor.Warning, "outbox_kind, outbox_created")
	if !strings.Contains(f.Advice, "jetmesh migrate up") {
		t.Errorf("got advice %q, want jetmesh migrate up", f.Advice)
	}
	if err := meshtest.Migrate(t.Context(), p.cfg.DatabaseURL); err != nil {
		t.Fatal(err)
	}
	_, by = examine(t, p.cfg)
	expect(t, by, "schema.indexes", doctor.OK, "all are built")
}

func TestHealthyMeshHasNoWarnings(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	p.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed))
	p.AwaitStatus(p.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	var r doctor.Report
	var by map[string]doctor.Finding
	wrong := func() (list []doctor.Finding) {
		for _, f := range r.Findings {
			if f.Level != doctor.OK {
				list = append(list, f)
			}
		}
		return list
	}
	for i := 0; i == 0 || i < 10 && len(wrong()) > 0; i++ { // on a slow machine something lags for a moment
		r, by = examine(t, p.cfg)
	}
	for _, f := range wrong() {
		t.Errorf("got %+v, want level ok", f)
	}
	for _, name := range []string{"jetmesh.version", "postgres.connection", "postgres.version", "postgres.proxy", "clock.postgres", "postgres.oldest_transaction",
		"postgres.prepared_transactions", "postgres.replication_slots", "schema.migrations", "schema.indexes", "relay.lease", "outbox.unpublished", "outbox.unsettled",
		"outbox.failed", "outbox.waiting", "sagas", "outbox.table", "nats.connection", "nats.permissions", "nats.server", "clock.nats", "streams.configuration",
		"streams.state MESH_EVENTS", "nats.storage", "webhooks", "subscription.lag orders", "dead_letters", "outboxes"} {
		if _, there := by[name]; !there {
			t.Errorf("the report has no finding %s", name)
		}
	}
	epoch, _ := by["relay.lease"].Facts["epoch"].(float64)
	if r.Errors != 0 || r.Warnings != 0 || by["subscription.lag orders"].Facts["served"] != true || epoch < 1 {
		t.Errorf("got %+v, want no errors or warnings, orders served, and a lease epoch of at least 1", r)
	}
	var table strings.Builder
	if err := r.Write(&table); err != nil || !strings.Contains(table.String(), "ok     schema.migrations") {
		t.Errorf("Write returned %v, want a table in which schema.migrations is ok:\n%s", err, table.String())
	}
}

func TestUnreachableServerSkipsOnlyItsOwnChecks(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	cfg := p.cfg
	cfg.ConnectNATS = connect("nats://u:s3cret@127.0.0.1:1")
	_, by := examineServed(t, cfg)
	f := expect(t, by, "nats.connection", doctor.Error, "")
	expect(t, by, "relay.lease", doctor.OK, "held by")
	if strings.Contains(fmt.Sprint(f), "s3cret") || by["streams.configuration"].Check != "" {
		t.Errorf("got %+v, want no password and no streams.configuration", by)
	}
	cfg = p.cfg
	cfg.DatabaseURL = "postgres://u:s3cret@127.0.0.1:1/db"
	_, by = examine(t, cfg)
	f = expect(t, by, "postgres.connection", doctor.Error, "connect to Postgres")
	expect(t, by, "streams.configuration", doctor.OK, "")
	if strings.Contains(fmt.Sprint(f), "s3cret") || by["schema.migrations"].Check != "" {
		t.Errorf("got %+v, want no password and no schema.migrations", by)
	}
	_, by = examine(t, doctor.Config{DatabaseURL: "postgres://u:s3cret@[", ConnectNATS: nil})
	f = expect(t, by, "postgres.connection", doctor.Error, "cannot be parsed")
	expect(t, by, "nats.connection", doctor.Warning, "not checked")
	if strings.Contains(fmt.Sprint(f), "s3cret") {
		t.Errorf("got %+v, want no password in it", f)
	}
}

func TestStreamsThatAreMissingOrDiffer(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	js, err := jetstream.New(p.NC)
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.Stream(t.Context(), "MESH_EVENTS")
	if err != nil {
		t.Fatal(err)
	}
	changed := s.CachedInfo().Config
	changed.MaxAge = time.Hour
	changed.AllowDirect = true
	if _, err := js.UpdateStream(t.Context(), changed); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"MESH_DEAD", "KV_mesh-floors"} {
		if err := js.DeleteStream(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	_, by := examine(t, p.cfg)
	f := expect(t, by, "streams.configuration MESH_EVENTS", doctor.Error, "max_age is 1h0m0s, want 0s")
	if list, _ := f.Facts["differences"].([]any); len(list) != 2 {
		t.Errorf("got %+v, want two differences", f)
	}
	expect(t, by, "streams.configuration MESH_DEAD", doctor.Error, "does not exist")
	expect(t, by, "streams.state MESH_EVENTS", doctor.OK, "")
	for _, name := range []string{"subscription", "webhooks", "dead_letters"} {
		if f, there := by[name]; there {
			t.Errorf("got %+v, want no finding %s while its stream is missing", f, name)
		}
	}
}

func TestUnheldLeaseIsReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	lease := func(found string) {
		t.Helper()
		_, by := examine(t, p.cfg)
		if f := expect(t, by, "relay.lease", doctor.Error, found); !strings.Contains(f.Advice, "jetmesh serve") || f.Facts["held"] != false {
			t.Errorf("got %+v, want the advice jetmesh serve, and the fact held = false", f)
		}
	}
	lease("no relay has run")
	_, by := examine(t, p.cfg)
	expect(t, by, "outbox.copied", doctor.Warning, "a copy")
	meshtest.Await(t, "a relay to give its lease back", func() (given bool) { // it tries for a second
		p.serve()()
		return p.Pool.QueryRow(t.Context(), `select true from mesh.meta where lease_holder is null`).Scan(&given) == nil
	})
	lease("released its lease")
	p.exec(`update mesh.meta set lease_holder = 'host-1', lease_epoch = 1, lease_until = clock_timestamp() - interval '10 min'`)
	lease("host-1, epoch 1, expired 10m")
	p.exec(`update mesh.meta set lease_until = clock_timestamp() + interval '1 h'`)
	lease("void")
}

func TestWaitingEventsAreReported(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	p := newPatient(t)
	p.serve()
	_, stop := p.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
	failed := p.Write(meshtest.Event("orders"))[0].Row.ID
	p.AwaitStatus(failed, outbox.StatusFailed)
	stop()
	waiting := p.Write(meshtest.Event("absent"), meshtest.Event("absent"))
	published := p.Write(meshtest.Event("orders"))[0].Row.ID
	js, err := jetstream.New(p.NC)
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the message to be there and the rows to be set aside", func() bool {
		c, err := js.Consumer(t.Context(), "MESH_EVENTS", "own_orders")
		var n int
		if err == nil {
			err = p.Pool.QueryRow(t.Context(), `select count(*) from mesh.outbox where tracked_status = 'pending'`).Scan(&n)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c.CachedInfo().NumPending == 1 && c.CachedInfo().NumAckPending == 0 && n == len(waiting)
	})
	p.AwaitStatus(published, outbox.StatusDispatching) // its row is marked some time after the publish
	p.exec(`update mesh.outbox set created_at = now() - interval '1 h' where consumer = 'absent'`)
	cfg := p.cfg
	_, by := examine(t, cfg)
	if f := expect(t, by, "outbox.waiting absent", doctor.Warning, "2 events are waiting, the oldest for 1h"); f.Facts["rows"] != 2.0 {
		t.Errorf("got %+v, want the fact rows = 2", f)
	}
	expect(t, by, "outbox.unpublished", doctor.Error, "2, the oldest for 1h")
	expect(t, by, "outbox.unsettled", doctor.Warning, "the oldest for 1h")
	expect(t, by, "outbox.failed", doctor.Warning, "1 exhausted")
	expect(t, by, "dead_letters", doctor.Warning, "1, the oldest for")
	f := expect(t, by, "subscription.lag orders", doctor.Error, "1 pending, 0 unacked; it has no process")
	if f.Facts["pending"] != 1.0 || f.Facts["served"] != false || !strings.Contains(f.Advice, "jetmesh subs rm orders") {
		t.Errorf("got %+v, want pending = 1, served = false, and the advice jetmesh subs rm orders", f)
	}
	p.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed))
	meshtest.Await(t, "the durable to be served", func() bool {
		_, by := examine(t, cfg)
		return by["subscription.lag orders"].Level == doctor.OK
	})
}

func TestAdviceNamesItsOutboxAmongSeveral(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	shop := p.Shop()
	shop.Sell(t.Context(), "place-order")
	shop.Pass(t.Context())
	if _, by := examine(t, p.cfg); strings.Contains(by["sagas"].Advice, "--outbox") {
		t.Errorf("got the advice %q, want no flag for the only outbox", by["sagas"].Advice)
	}
	p.serve()
	other := &patient{Env: meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), p.NC), t: t}
	other.serve()
	_, by := examine(t, p.cfg)
	expect(t, by, "outboxes", doctor.OK, "this outbox is")
	if want := "sagas ls --outcome dead --outbox " + by["outboxes"].Facts["source"].(string) + "`"; !strings.Contains(by["sagas"].Advice, want) {
		t.Errorf("got the advice %q, want %q", by["sagas"].Advice, want)
	}
}

func TestDeadAndOverdueSagasAreReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	shop := p.Shop()
	shop.Sell(t.Context(), "place-order")
	shop.Pass(t.Context())
	_, by := examine(t, p.cfg)
	if f := expect(t, by, "sagas", doctor.Warning, "0 in progress, 1 dead"); !strings.Contains(f.Advice, "sagas ls --outcome dead") {
		t.Errorf("got advice %q, want sagas ls --outcome dead", f.Advice)
	}
	shop.Sell(t.Context(), "place-order")
	p.exec(`update mesh.saga set due_at = now() - interval '1 h' where outcome = 'aborting'`)
	_, by = examine(t, p.cfg)
	if f := expect(t, by, "sagas", doctor.Warning, "1 in progress, 1 dead; one has waited for a relay for 1h"); !strings.Contains(f.Advice, "saga.Relay") {
		t.Errorf("got advice %q, want it to name saga.Relay", f.Advice)
	}
}

// The outcomes of an outbox that is gone fill the stream of all.
func TestUnreadOutcomesAreReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	stop := p.serve()
	m, err := mesh.New(p.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the relay's durable", func() bool {
		readers, _ := engine.Of(m).Registry.OutcomeReaders(t.Context())
		return len(readers) == 1
	})
	stop() // after a lost lease it would read the outcomes of the ids that this test gives it
	js, err := jetstream.New(p.NC)
	if err != nil {
		t.Fatal(err)
	}
	const source = "7b7d2c8e-0000-4000-8000-000000000000"
	durable := jetstream.ConsumerConfig{Durable: "outbox_" + source, FilterSubject: "mesh.outcomes." + source, AckPolicy: jetstream.AckExplicitPolicy}
	if _, err := js.CreateConsumer(t.Context(), "MESH_OUTCOMES", durable); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish(t.Context(), "mesh.outcomes."+source, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	_, by := examine(t, p.cfg)
	expect(t, by, "outboxes", doctor.OK, "this outbox is")
	if f := expect(t, by, "outboxes.unread "+source, doctor.Warning, "1 outcome is unread"); !strings.Contains(f.Advice, "jetmesh outbox forget "+source) {
		t.Errorf("got advice %q, want jetmesh outbox forget %s", f.Advice, source)
	}
	// A copy of it, and one that has taken its place while no relay has read its outcomes.
	p.exec(`update mesh.meta set original_sources = array['` + source + `']::uuid[]`)
	_, by = examine(t, p.cfg)
	expect(t, by, "outbox.copied", doctor.OK, "a copy of "+source+"; if the original is gone, run `jetmesh outbox adopt`")
	if f := expect(t, by, "outboxes.unread "+source, doctor.Warning, "1 outcome is unread"); !strings.Contains(f.Advice, "run `jetmesh outbox adopt`, else") {
		t.Errorf("got advice %q, want jetmesh outbox adopt", f.Advice)
	}
	p.exec(`update mesh.meta set original_sources = '{}', former_sources = original_sources`)
	_, by = examine(t, p.cfg)
	if f := expect(t, by, "outboxes.unread "+source, doctor.Warning, "1 outcome is unread"); !strings.Contains(f.Advice, "former id of this outbox: start its relay") || by["outbox.copied"].Check != "" {
		t.Errorf("got %+v and %+v, want the advice to start its relay, and no outbox.copied", f, by["outbox.copied"])
	}
	// Another database's outbox, or another server.
	p.exec(`update mesh.meta set source_id = gen_random_uuid()`)
	_, by = examine(t, p.cfg)
	expect(t, by, "outboxes", doctor.Warning, "has had no relay on this mesh")
}

func TestLagLevelFollowsTheThreshold(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	p := newPatient(t)
	p.serve()
	block := make(chan struct{})
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		select {
		case <-block:
		case <-ctx.Done():
		}
		return nil
	})
	sub.Concurrency = 1
	p.Handle(sub)
	defer close(block)
	for range 30 {
		p.Write(meshtest.Event("orders"))
	}
	cfg := p.cfg
	for lag, level := range map[uint64]string{2: doctor.Error, 20: doctor.Warning} {
		cfg.Lag = lag
		meshtest.Await(t, "all to be published", func() bool {
			_, by := examine(t, cfg)
			f := by["subscription.lag orders"]
			n, _ := f.Facts["pending"].(float64)
			acks, _ := f.Facts["ackPending"].(float64)
			return n+acks == 30 && f.Level == level
		})
	}
}

func TestTransactionsThatStayOpen(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	tx, err := p.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := tx.Exec(t.Context(), `select 1`); err != nil {
		t.Fatal(err)
	}
	cfg := p.cfg
	cfg.Transaction = time.Nanosecond
	_, by := examine(t, cfg)
	f := expect(t, by, "postgres.oldest_transaction", doctor.Error, "open for")
	if pid, _ := f.Facts["pid"].(float64); pid != float64(tx.Conn().PgConn().PID()) || !strings.Contains(f.Advice, "pg_terminate_backend") {
		t.Errorf("got %+v, want pid %d and the advice pg_terminate_backend", f, tx.Conn().PgConn().PID())
	}
	cfg.Transaction = time.Hour
	_, by = examine(t, cfg)
	expect(t, by, "postgres.oldest_transaction", doctor.OK, "open for")
}

// A user who may only read learns everything but what others do, and one who may not read learns which right is missing.
func TestReadOnlyPostgresUserSuffices(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	role := strings.ReplaceAll("r"+p.Pool.Config().ConnConfig.Database, "-", "_")
	p.exec(`create role ` + role + ` login password 'x'`)
	t.Cleanup(func() {
		_, _ = p.Pool.Exec(context.Background(), `drop owned by `+role)
		if _, err := p.Pool.Exec(context.Background(), `drop role `+role); err != nil {
			t.Error(err)
		}
	})
	c := p.Pool.Config().ConnConfig
	cfg := p.cfg
	cfg.DatabaseURL = fmt.Sprintf("host=%s port=%d dbname=%s user=%s password=x", c.Host, c.Port, c.Database, role)
	_, by := examine(t, cfg)
	f := expect(t, by, "schema.migrations", doctor.Error, "permission denied for schema mesh")
	if !strings.Contains(f.Advice, "grant") {
		t.Errorf("got advice %q, want a grant", f.Advice)
	}
	expect(t, by, "postgres.oldest_transaction", doctor.OK, "cannot see the transactions")
	p.exec(`grant usage on schema mesh to ` + role)
	p.exec(`grant select on all tables in schema mesh to ` + role)
	p.exec(`grant pg_monitor to ` + role)
	p.exec(`revoke select on mesh.flow, mesh.recurring from ` + role)
	if found := doctor.Outages(t.Context(), cfg).Findings; len(found) != 1 || !strings.HasSuffix(found[0].Found, "may not read: flow, recurring") {
		t.Errorf("without two grants, the overview gets %+v", found)
	}
	p.exec(`grant select on all tables in schema mesh to ` + role)
	r, by := examineServed(t, cfg)
	for _, f := range r.Findings {
		if f.Level == doctor.Error {
			t.Errorf("got %+v, want no error once the user has its grants", f)
		}
	}
	expect(t, by, "relay.lease", doctor.OK, "held by")
	expect(t, by, "postgres.oldest_transaction", doctor.OK, "")
}

func TestProxyWithoutListenIsReported(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	cfg := p.cfg
	cfg.DatabaseURL = pgtest.Bouncer(t, cfg.DatabaseURL, 4)
	_, by := examine(t, cfg)
	f := expect(t, by, "postgres.proxy", doctor.Warning, "pools transactions")
	if f.Facts["listen"] != false || by["outbox.table"].Level != doctor.OK {
		t.Errorf("got %+v, want the fact listen = false, and outbox.table ok", by)
	}
	for range 4 { // each open transaction holds another of the pooler's sessions
		conn, err := pgx.Connect(t.Context(), cfg.DatabaseURL+"&default_query_exec_mode=exec")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		var channels int
		if _, err = conn.Exec(t.Context(), `begin`); err == nil {
			err = conn.QueryRow(t.Context(), `select count(*) from pg_listening_channels()`).Scan(&channels)
		}
		if err != nil || channels > 0 {
			t.Errorf("a session of the pooler listens on %d channels, error %v", channels, err)
		}
	}
	cfg.DatabaseURL = pgtest.BouncerInMode(t, p.cfg.DatabaseURL, "session", 4)
	_, by = examine(t, cfg)
	expect(t, by, "postgres.proxy", doctor.OK, "pools sessions")
}

func TestClocksThatDiffer(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	cfg := p.cfg
	cfg.ClockSkew = -time.Hour // any difference is more
	_, by := examine(t, cfg)
	expect(t, by, "clock.postgres", doctor.Warning, "this machine's")
	expect(t, by, "clock.nats", doctor.Warning, "this machine's")
}
