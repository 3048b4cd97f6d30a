package outbox_test

import (
	"cmp"
	"context"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/internal/testkit/tier"
	"jetmesh/mesh"
)

// leaseTime is longer than a relay stands still on a machine that is busy with other tests.
const leaseTime = 15 * time.Second

// longGrace is for tests that count publishes: with the default, a server that stands still gets some of them twice.
const longGrace = time.Minute

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	tier.MaybeChildMain()
	quick := &meshtest.Tuning
	quick.Lease = leaseTime
	quick.SettleTimeout = 3 * meshtest.Patience // a test that relies on this timeout fails
	quick.NATSOutage = 3 * time.Second
	quick.TrackInterval = 300 * time.Millisecond
	quick.ReclaimInterval, quick.TrimInterval = time.Second, time.Second
	quick.TrimSlice = 500
	quick.DecisionInterval, quick.LateCommandWindow = time.Second, time.Second
	quick.PurgeInterval = 2 * time.Second
	quick.RecordPurgeInterval = 4 * time.Second
	quick.ListInterval = time.Hour      // no test may rely on a full listing
	quick.DeadSweepInterval = time.Hour // tests of the purge need the letters
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// metric names one of the outbox in the schema of tests, labels in their order.
func metric(name string) string { return "jetmesh_outbox_" + name + `{schema="mesh"}` }

// gaveBack reports whether a relay that has ended gave its lease back. It tries for a second only; if it has not, that is done here.
func gaveBack(t *testing.T, env *meshtest.Env) bool {
	t.Helper()
	tag, err := env.Pool.Exec(t.Context(), `update mesh.meta set lease_holder = null, lease_until = null, relay_asleep = false where lease_holder is not null`)
	if err != nil {
		t.Fatal(err)
	}
	return tag.RowsAffected() == 0
}

func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

func exec(t *testing.T, env *meshtest.Env, sql string, args ...any) {
	t.Helper()
	if _, err := env.Pool.Exec(t.Context(), sql, args...); err != nil {
		t.Fatal(err)
	}
}

func scan[T any](t *testing.T, env *meshtest.Env, sql string, args ...any) (v T) {
	t.Helper()
	if err := env.Pool.QueryRow(t.Context(), sql, args...).Scan(&v); err != nil {
		t.Fatal(err)
	}
	return v
}

// own leaves a consumer with a durable and without a handler.
func own(t *testing.T, env *meshtest.Env, consumer string) {
	t.Helper()
	js := relayJetStream(t, env.NC)
	_, stop := env.Handle((&sink{}).on(consumer))
	meshtest.Await(t, "the durable of "+consumer, func() bool {
		_, err := js.ConsumerInfo("MESH_EVENTS", "own_"+consumer)
		return err == nil
	})
	stop()
}

// bulk commits rows that were made by the server alone.
const bulkRows = `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
	select gen_random_uuid(), $1, 'order.created', 'order', 'O-1', convert_to('"' || repeat('x', $2) || '"', 'utf8'), 'application/json', 'trace' from generate_series(1, $3)`

func bulk(t *testing.T, env *meshtest.Env, consumer string, bytes, n int) {
	t.Helper()
	exec(t, env, bulkRows, consumer, bytes, n)
}

// settle sends outcomes as a handler's process would.
func settle(t *testing.T, env *meshtest.Env, instance string, outcomes ...wire.Outcome) {
	t.Helper()
	for i := range outcomes {
		outcomes[i].StartedAt = time.Now()
		outcomes[i].PublishedAt = cmp.Or(outcomes[i].PublishedAt, time.Now())
	}
	data, err := wire.OutcomeBatch{Instance: instance, Outcomes: outcomes}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var source string
	meshtest.Await(t, "the relay to take a source id for this database", func() bool {
		source = scan[string](t, env, `select case when home = mesh.home() then source_id::text else '' end from mesh.meta`)
		return source != ""
	})
	if _, err := relayJetStream(t, env.NC).Publish("mesh.outcomes."+source, data); err != nil {
		t.Fatal(err)
	}
}

func keyed(key string) mesh.Event {
	e := meshtest.Event("orders")
	e.IdempotencyKey = key
	return e
}
