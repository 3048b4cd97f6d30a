//go:build full

package admin_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/admin"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/pooler"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// A sqlMeter counts what a pool sends to Postgres. A ping is a statement and a transaction.
type sqlMeter struct{ transactions, statements atomic.Int64 }

func (m *sqlMeter) begin(conn *pgx.Conn) {
	if conn.PgConn().TxStatus() == 'I' {
		m.transactions.Add(1)
	}
}

func (m *sqlMeter) TraceQueryStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	m.begin(conn)
	m.statements.Add(1)
	return ctx
}

func (m *sqlMeter) TraceBatchStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	m.begin(conn)
	m.statements.Add(int64(data.Batch.Len()))
	return ctx
}

func (*sqlMeter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*sqlMeter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*sqlMeter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

func (m *sqlMeter) shouldPing(_ context.Context, p pgxpool.ShouldPingParams) bool {
	ping := p.IdleDuration > time.Second
	if ping {
		m.transactions.Add(1)
		m.statements.Add(1)
	}
	return ping
}

func TestIdleAdminServerAndSagaRelayAreQuiet(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		server := faketime.NATS(t, natsd.Config{})
		env := meshtest.On(t, faketime.Pool(t), server.Conn(nats.InProcessServer(&door{server: server})))
		relay, stopRelay := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to give the outbox its id", func() bool { return relay.Stats().Active })
		stopRelay()

		meter, cfg := new(sqlMeter), env.Pool.Config()
		cfg.ConnConfig.Tracer = meter
		cfg.ShouldPing = meter.shouldPing
		pool, err := pooler.NewPool(t.Context(), cfg)
		check(err)
		t.Cleanup(pool.Close)
		m := env.NewMesh()
		a, err := admin.New(admin.Config{DB: pool, Mesh: m, Logger: env.Log, Anonymous: true})
		check(err)
		sagas, err := saga.NewRelay(saga.RelayConfig{Pool: pool, Logger: env.Log})
		check(err)
		env.Run("admin", a.Run)
		env.Run("saga relay", sagas.Run)

		time.Sleep(32 * time.Second)
		meter.transactions.Store(0)
		meter.statements.Store(0)
		listings, err := env.NewMesh().Conn().SubscribeSync("$JS.API.CONSUMER.LIST." + m.Names.EventsStream())
		check(err)
		time.Sleep(time.Minute)
		listed, _, err := listings.Pending()
		check(err)
		t.Logf("%d listings of the durables in a minute", listed)
		if listed < 1 || listed > 15 {
			t.Error("want 1 to 15 listings")
		}
		transactions, statements := meter.transactions.Load(), meter.statements.Load()
		t.Logf("%d transactions and %d statements in a minute", transactions, statements)
		if transactions > 20 || statements > 180 { // 12 polls for sagas, 3 snapshots, 1 for charts, 2 for held audit entries and their pings
			t.Error("want at most 20 transactions and 180 statements")
		}

		// A quiet server must still restore a lost checkpoint, or it would not report the next death.
		own, err := operator.DefaultSchema.Sources(t.Context(), env.Pool)
		check(err)
		bucket, err := m.JetStream().KeyValue(t.Context(), m.Names.AdminBucket())
		check(err)
		key := snapshot.DeathsKey + "." + own.Source
		check(bucket.Delete(t.Context(), key))
		time.Sleep(21 * time.Second)
		_, err = bucket.Get(t.Context(), key)
		check(err)
	})
}
