package outboxtest

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Config configures an [Env]. Zero values mean the documented defaults.
type Config struct {
	Schema outbox.Schema // default "mesh"; any other schema is migrated for each test
	// RealDelays keeps the subscriptions' Backoff, RetryFor, AwaitHandler and BatchWait. By default a failed event is
	// retried at once until its attempts are used, an event without a handler fails at once,
	// and a batch waits at most 100 ms.
	RealDelays bool
	// FailOnAdvice fails the test at a warning about a possible mistake, such as a value that does not survive JSON. By
	// default such advice is only logged. JETMESH_IGNORE_ADVICE exempts codes; see docs/reference/advice.md.
	FailOnAdvice bool
	// Defaults is the value that the service has.
	Defaults mesh.Defaults
}

// An Env is one test's database, NATS server, relay and handlers. All of it ends with the test.
type Env struct {
	Pool        *pgxpool.Pool
	Schema      outbox.Schema
	Outbox      outbox.Client[pgx.Tx] // for Pool and Schema
	Mesh        *mesh.Mesh            // for code that needs a mesh, such as an outbox.Operator; give subscriptions to [Env.Handle]
	DatabaseURL string
	NATSURL     string
	Logger      zerolog.Logger // a logger whose last lines are shown if the test fails
	Timeout     time.Duration  // how long [Env.Settle] waits; 1 min unless the test changes it
	// Headers are added to the events that the Env writes or publishes, and to the requests and flows of package sagatest.
	// An event's own header wins.
	Headers map[string]string

	tb         testing.TB
	cfg        Config
	db         *sql.DB
	advice     *advice.Test
	unstarted  []mesh.Subscription
	middleware []mesh.Middleware
	started    bool // a subscription runs
	relaying   bool
	failed     chan error // the first error of a function given to Go

	advancedMicros int64             // by all calls of Advance, which together may exceed a Duration
	seenUntil      map[flowStep]bool // see logLateDeadlines
}

const (
	poolSize  = 20 // above a subscription's default Concurrency; pgx's default depends on the machine
	drainTime = time.Second
)

// topology has small limits, because JetStream reserves that much disk space.
var topology = mesh.Topology{MaxBytes: 256 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}

// New makes an empty outbox and mesh for a test. The package's TestMain must call [Main] or [Run].
func New(tb testing.TB, cfg Config) *Env {
	tb.Helper()
	e := &Env{Schema: cmp.Or(cfg.Schema, outbox.DefaultSchema), Timeout: time.Minute, tb: tb, cfg: cfg, failed: make(chan error, 1)}
	e.seenUntil = map[flowStep]bool{}
	e.Logger = zerolog.New(newAdviceWriter(tb, cfg.FailOnAdvice)).Level(zerolog.WarnLevel)
	e.advice = &advice.Test{Log: e.Logger}
	e.openDatabase()
	tb.Cleanup(e.advice.Watch(e.Pool))
	tb.Cleanup(e.advice.Watch(e.db))
	server, nc := natstest.Start(tb)
	e.NATSURL = server.URL()
	e.Mesh = e.newMesh(nc)
	ctx, cancel := context.WithTimeout(tb.Context(), e.Timeout)
	defer cancel()
	e.check("create the streams", engine.Of(e.Mesh).Topology.ApplyTopology(ctx, topology))
	tb.Cleanup(e.checkRunning)
	return e
}

func (e *Env) openDatabase() {
	e.tb.Helper()
	url, drop, err := newDatabase()
	e.check("create a database", err)
	e.tb.Cleanup(func() { e.check("drop the database", drop()) })
	e.DatabaseURL = url
	if e.Schema != outbox.DefaultSchema {
		e.check("migrate", withConn(e.tb.Context(), url, e.Schema.Migrate))
	}
	cfg, err := pgxpool.ParseConfig(url)
	e.check("open a pool", err)
	cfg.MaxConns = poolSize
	e.Pool, err = pgxpool.NewWithConfig(context.Background(), cfg)
	e.check("open a pool", err)
	e.Outbox = outbox.New(e.Pool).WithSchema(e.Schema)
	e.db = stdlib.OpenDBFromPool(e.Pool)
	e.tb.Cleanup(func() {
		closed := make(chan struct{})
		go func() { _ = e.db.Close(); e.Pool.Close(); close(closed) }()
		select {
		case <-closed:
		case <-time.After(20 * time.Second):
			e.tb.Errorf("outboxtest: %d connections are still in use: end each transaction and close all rows", e.Pool.Stat().AcquiredConns())
		}
	})
}

// DB returns a database/sql pool on the test's database, for [outbox.NewSQL] or a library such as GORM. It shares the
// connections of Pool, and ends with the test.
func (e *Env) DB() *sql.DB { return e.db }

func (e *Env) newMesh(nc *nats.Conn) *mesh.Mesh {
	e.tb.Helper()
	cfg := mesh.Config{Defaults: e.cfg.Defaults, Logger: e.Logger, DrainTimeout: drainTime, Middleware: e.middleware}
	if !e.cfg.RealDelays {
		cfg.RetryFor = mesh.Off
	}
	m, err := mesh.New(nc, cfg)
	e.check("make a mesh", err)
	engine.Of(m).Bus.Tuning.NoRestoreMarks = true // a test may count or fail its pool's transactions
	engine.Of(m).Bus.Tuning.NoLongWaits = !e.cfg.RealDelays
	return m
}

// Handle adds subscriptions. They start at the next [Env.Settle] and run until the test ends.
func (e *Env) Handle(subs ...mesh.Subscription) {
	for _, s := range subs {
		if !e.cfg.RealDelays {
			s.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
			s.RetryFor = mesh.Off
			s.BatchWait = min(s.BatchWait, 100*time.Millisecond)
			s.AwaitHandler = mesh.Off
		}
		e.unstarted = append(e.unstarted, s)
	}
}

// Use adds the service's middleware, which runs around all handlers. Call it before the first [Env.Settle].
func (e *Env) Use(middleware ...mesh.Middleware) {
	e.tb.Helper()
	if e.started {
		e.tb.Fatalf("outboxtest: some handlers already run without this middleware: call Use before Settle")
	}
	e.middleware = append(e.middleware, middleware...)
}

// Go runs a part of the service, such as a command executor, until the test ends. An error fails the test.
func (e *Env) Go(run func(context.Context) error) {
	ctx, cancel := context.WithCancel(e.advice.Context(context.Background()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			select {
			case e.failed <- err:
			default:
			}
		}
	}()
	e.tb.Cleanup(func() { cancel(); <-done })
}

// Write commits an event and returns its id. AggregateType and AggregateID default to "test" and "1", the payload to
// {}.
func (e *Env) Write(event mesh.Event) (id string) {
	e.tb.Helper()
	event.AggregateType = cmp.Or(event.AggregateType, "test")
	event.AggregateID = cmp.Or(event.AggregateID, "1")
	if event.Payload == nil {
		event.Payload = []byte("{}")
	}
	return e.commit("write an event", e.Outbox.Write, event)
}

// commit writes or publishes an event in a transaction of its own, and returns its id.
func (e *Env) commit(what string, write func(context.Context, pgx.Tx, ...mesh.Event) ([]outbox.Written, error), event mesh.Event) (id string) {
	e.tb.Helper()
	travel.List(slices.Collect(maps.Keys(e.Headers))).Fill(travel.Only(e.tb.Context(), e.Headers), &event)
	e.check(what, e.Outbox.InTx(e.tb.Context(), func(ctx context.Context, tx pgx.Tx) error {
		written, err := write(ctx, tx, event)
		if err == nil {
			id = written[0].Row.ID
		}
		return err
	}))
	return id
}

// Replay gives a failed or skipped event another attempt, as an operator would.
func (e *Env) Replay(id string) {
	e.tb.Helper()
	_, err := outbox.Operator{DB: e.Pool, Mesh: e.Mesh, Schema: e.Schema}.Replay(e.tb.Context(), id, outbox.Action{By: "test"})
	e.check("replay", err)
}

func (e *Env) checkRunning() {
	e.tb.Helper()
	select {
	case err := <-e.failed:
		e.check("run", err)
	default:
	}
}

func (e *Env) check(what string, err error) {
	e.tb.Helper()
	if err != nil {
		e.tb.Fatalf("outboxtest: %s: %v", what, err)
	}
}
