package meshtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Patience bounds every wait for a condition. It is generous, since only a failing test waits this long.
const Patience = 100 * time.Second

// Topology has small streams, so that many tests fit on one disk.
var Topology = mesh.Topology{MaxBytes: 256 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}

// Tuning is what each new Env starts with. Only TestMain may change it.
var Tuning = func() tuning.Values {
	v := tuning.Default()
	v.MaxConns = 4 // pgx's default on a small machine; each connection costs Postgres more than most tests' work
	return v
}()

// Env is a test's migrated database and NATS connection, with the mesh's streams created.
type Env struct {
	tb     testing.TB
	Pool   *pgxpool.Pool
	NC     *nats.Conn
	Log    zerolog.Logger
	Mesh   mesh.Config   // configures every mesh that the Env creates from now on
	Tuning tuning.Values // likewise, and those meshes' relays
}

// New creates an outbox in a fresh database, and a mesh on an in-process NATS server. Inside [faketime.Run], both
// are on fake time.
func New(tb testing.TB) *Env {
	tb.Helper()
	if faketime.Active() {
		nc := faketime.NATS(tb, natsd.Config{}).Conn()
		return On(tb, faketime.Pool(tb), nc)
	}
	_, nc := natstest.Start(tb)
	return On(tb, pgtest.Pool(tb, Migrate), nc)
}

// On returns an Env for an existing, migrated database and a NATS connection, and creates the mesh's streams.
func On(tb testing.TB, pool *pgxpool.Pool, nc *nats.Conn) *Env {
	tb.Helper()
	return onReplicas(tb, pool, nc, 1)
}

// OnCluster is like On, with three replicas of each stream.
func OnCluster(tb testing.TB, pool *pgxpool.Pool, nc *nats.Conn) *Env {
	tb.Helper()
	return onReplicas(tb, pool, nc, 3)
}

func onReplicas(tb testing.TB, pool *pgxpool.Pool, nc *nats.Conn, replicas int) *Env {
	tb.Helper()
	e := WithPool(tb, pool)
	e.NC = nc
	topology := Topology
	topology.Replicas = replicas
	ctx, cancel := context.WithTimeout(e.Context(), Patience)
	defer cancel()
	if err := engine.Of(e.NewMesh()).Topology.ApplyTopology(ctx, topology); err != nil {
		tb.Fatal(err)
	}
	return e
}

// WithPool returns an Env without NATS, for tests that need only Postgres.
func WithPool(tb testing.TB, pool *pgxpool.Pool) *Env {
	return &Env{tb: tb, Pool: pool, Log: Logger(tb), Tuning: Tuning}
}

// Migrate migrates a test database. It is a template function for pgtest.
func Migrate(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return outbox.Migrate(ctx, conn)
}

// Logger returns a logger whose warnings are shown if the test fails. If JETMESH_TEST_LOG is set, it writes all levels
// to stderr at once.
func Logger(tb testing.TB) zerolog.Logger {
	level := zerolog.WarnLevel
	if logtest.Verbose() {
		level = zerolog.TraceLevel
	}
	return zerolog.New(logtest.Tail(tb)).Level(level).With().Timestamp().Logger()
}

// Context returns a context that is canceled when the test ends.
func (e *Env) Context() context.Context { return e.tb.Context() }

// NewMesh makes a mesh with the Env's configuration, log and tuning.
func (e *Env) NewMesh() *mesh.Mesh {
	cfg := e.Mesh
	cfg.Logger = e.Log
	m, err := mesh.New(e.NC, cfg)
	if err != nil {
		e.tb.Fatal(err)
	}
	engine.Of(m).Bus.Tuning = e.Tuning
	return m
}

// Relay runs a relay until the test ends, or until stop is called.
func (e *Env) Relay(cfg outbox.RelayConfig) (r *outbox.Relay, stop func()) {
	e.tb.Helper()
	cfg.Logger = e.Log
	r, err := outbox.NewRelay(e.Pool, e.NewMesh(), cfg)
	if err != nil {
		e.tb.Fatal(err)
	}
	return r, e.Run("relay", r.Run)
}

// Handle runs subscriptions until the test ends, or until stop is called.
func (e *Env) Handle(subs ...mesh.Subscription) (m *mesh.Mesh, stop func()) {
	e.tb.Helper()
	m = e.NewMesh()
	for _, s := range subs {
		s.Unordered = s.Unordered || hasJobs(e.tb)
		m.Handle(s)
	}
	return m, e.Run("mesh", engine.Of(m).Run)
}

// Run calls run in a goroutine, and cancels it when the test ends or stop is called. An error from run fails the test.
func (e *Env) Run(name string, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			e.tb.Errorf("%s: %v", name, err)
		}
	}()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	e.tb.Cleanup(stop)
	return stop
}

// Write commits events in one transaction.
func (e *Env) Write(events ...mesh.Event) []outbox.Written {
	e.tb.Helper()
	var written []outbox.Written
	err := pgx.BeginFunc(e.Context(), e.Pool, func(tx pgx.Tx) (err error) {
		written, err = outbox.New(nil).Write(e.Context(), tx, events...)
		return err
	})
	if err != nil {
		e.tb.Fatal(err)
	}
	return written
}

// Row reads an event's row and its attempts.
func (e *Env) Row(id string) (store.Row, []operator.Attempt) {
	e.tb.Helper()
	row, attempts, err := operator.DefaultSchema.Get(e.Context(), e.Pool, id)
	if err != nil {
		e.tb.Fatal(err)
	}
	return row, attempts
}

// AwaitStatus waits until an event has the given status, and returns its row.
func (e *Env) AwaitStatus(id, status string) store.Row {
	e.tb.Helper()
	var row store.Row
	Await(e.tb, fmt.Sprintf("event %s to be %s", id, status), func() bool {
		row, _ = e.Row(id)
		return row.Status == status
	})
	return row
}

// Count returns the number of rows with the given status.
func (e *Env) Count(status string) (n int) {
	e.tb.Helper()
	if err := e.Pool.QueryRow(e.Context(), `select count(*) from mesh.outbox where status = $1`, status).Scan(&n); err != nil {
		e.tb.Fatal(err)
	}
	return n
}

// AwaitSource waits until a relay has given the outbox its source id. A test's database is a copy, and an admin server
// that starts earlier knows the template's id for a while.
func (e *Env) AwaitSource() {
	e.tb.Helper()
	Await(e.tb, "the relay to give the outbox its source id", func() (own bool) {
		return e.Pool.QueryRow(e.Context(), `select home = mesh.home() from mesh.meta`).Scan(&own) == nil && own
	})
}

// AwaitCount waits until exactly n rows have the given status.
func (e *Env) AwaitCount(status string, n int) {
	e.tb.Helper()
	Await(e.tb, fmt.Sprintf("%d events to be %s", n, status), func() bool { return e.Count(status) == n })
}

// Await waits until a condition holds.
func Await(tb testing.TB, what string, holds func() bool) {
	tb.Helper()
	start := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		began := time.Now()
		if holds() {
			return
		}
		if time.Since(start) > Patience {
			var where strings.Builder
			leaktest.WriteStacks(&where)
			tb.Fatalf("waited %s in vain for %s, with\n%s", Patience, what, &where)
		}
		// Poll a costly or slow condition less often, so that it does not take the CPU from the work that it waits for.
		time.Sleep(max(pause, min(max(3*time.Since(began), time.Since(start)/16), 250*time.Millisecond)))
	}
}

// Event returns a valid event for a consumer, without an idempotency key.
func Event(consumer string) mesh.Event {
	return mesh.Event{Consumer: consumer, Type: "order.created", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"total":12}`)}
}

// Replace is [operator.Operator.Replace], with a client for the operator's own outbox.
func Replace(ctx context.Context, op operator.Operator, id string, edit operator.Edit, a operator.Action) (store.Row, error) {
	box := outbox.New(op.DB).WithSchema(outbox.Schema(op.Schema))
	return op.Replace(ctx, box.Core(), id, edit, a)
}
