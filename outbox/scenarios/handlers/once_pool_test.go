//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// onceDB is what Once accepts.
type onceDB interface {
	Begin(context.Context) (pgx.Tx, error)
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
}

// poolOf opens another pool on the database, with size connections.
func poolOf(t *testing.T, env *meshtest.Env, size int32) *pgxpool.Pool {
	t.Helper()
	cfg := env.Pool.Config()
	cfg.MaxConns = size
	cfg.MinConns = 0
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

// takeConn takes a connection until release is called or the test ends.
func takeConn(t *testing.T, pool *pgxpool.Pool) (conn *pgxpool.Conn, release func()) {
	t.Helper()
	conn, err := pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	release = sync.OnceFunc(conn.Release)
	t.Cleanup(release)
	return conn, release
}

// handleLogged runs handlers and returns their process's log.
func handleLogged(env *meshtest.Env, subs ...mesh.Subscription) (log *logtest.Log, m *mesh.Mesh, stop func()) {
	log, logged := new(logtest.Log), *env
	logged.Log = zerolog.New(log)
	m, stop = logged.Handle(subs...)
	return log, m, stop
}

const (
	sharedWarning    = "transactional handlers share a single connection"
	exhaustedWarning = "transactional handlers are waiting for a database connection"
)

func awaitExhausted(t *testing.T, log *logtest.Log) {
	t.Helper()
	meshtest.Await(t, "the warning about the pool", func() bool { return log.Has(exhaustedWarning) })
}

func requireFirstAttempts(t *testing.T, env *meshtest.Env, n int) {
	t.Helper()
	meshtest.Await(t, "the events to be handled", func() bool {
		return env.Count(outbox.StatusDispatched) == n || scan[bool](t, env, `select exists (select from mesh.outbox_attempt)`)
	})
	if failed := scan[string](t, env, `select coalesce(min(error_message), '') from mesh.outbox_attempt`); failed != "" {
		t.Fatalf("an attempt failed: %s", failed)
	}
	if later := scan[int](t, env, `select count(*) from mesh.outbox where attempt <> 1`); later != 0 {
		t.Errorf("%d events needed more than one attempt", later)
	}
}

func TestOnceHandlersThatShareAConnectionTakeTurns(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"pgx.Conn", "pgxpool.Conn", "both", "wrapped pgx.Conn", "pgx.Tx"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			conn, _ := takeConn(t, poolOf(t, env, 1))
			var first, second onceDB = conn.Conn(), conn.Conn()
			commit := func(context.Context) error { return nil }
			switch kind {
			case "pgxpool.Conn":
				first, second = conn, conn
			case "both":
				first = conn
			case "wrapped pgx.Conn":
				first = struct{ *pgx.Conn }{conn.Conn()}
			case "pgx.Tx":
				tx, err := conn.Begin(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				first = tx
				second = tx
				commit = tx.Commit
			}
			var running atomic.Int64
			handler := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				defer running.Add(-1)
				if running.Add(1) > 1 {
					return errors.New("two handlers use the connection")
				}
				return fixture.Effect(ctx, tx, d)
			}
			log, _, stop := handleLogged(env, outbox.Handle(outbox.New(first), mesh.RawRoute("orders", mesh.AnyType), handler), outbox.Handle(outbox.New(second), mesh.RawRoute("bills", mesh.AnyType), handler))
			env.Write(append(fixture.Events("orders", 30), fixture.Events("bills", 30)...)...)
			env.Relay(outbox.RelayConfig{})
			requireFirstAttempts(t, env, 60)
			stop()
			if err := commit(t.Context()); err != nil {
				t.Fatal(err)
			}
			if n := scan[int](t, env, `select count(*) from effect`); n != 60 {
				t.Errorf("%d effects of 60 events", n)
			}
			if !log.Has(sharedWarning, `"orders"`) || !log.Has(sharedWarning, `"bills"`) {
				t.Errorf("no warning for each subscription:\n%s", log)
			}
		})
	}
}

func TestOnceHandlersOnAWrappedPoolRunConcurrently(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	var running atomic.Int64
	both := make(chan struct{})
	log, _, _ := handleLogged(env, outbox.Handle(outbox.New(fixture.WrappedPool{Pool: poolOf(t, env, 4)}), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
		if running.Add(1) == 2 {
			close(both)
		}
		select {
		case <-both:
		case <-t.Context().Done():
		}
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	env.Write(fixture.Events("orders", 2)...)
	requireFirstAttempts(t, env, 2)
	if log.Has(sharedWarning) {
		t.Errorf("a pool was taken for a single connection:\n%s", log)
	}
}

func TestOnceRefusesANilPool(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for _, db := range []onceDB{nil, (*pgxpool.Pool)(nil), (*pgx.Conn)(nil), (*pgxpool.Conn)(nil), (*fixture.WrappedPool)(nil)} {
		m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
		if err != nil {
			t.Fatal(err)
		}
		m.Handle(outbox.Handle(outbox.New(db), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		err = engine.Of(m).Run(ctx)
		cancel()
		if field, ok := errors.AsType[*mesh.FieldError](err); !ok || field.Field != "db" {
			t.Errorf("Run with a nil %T returned %v", db, err)
		}
	}
}

func TestPanicInAWrappersBeginFailsTheAttempt(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(outbox.Handle(outbox.New(fixture.WrappedPool{}), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	if row := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed); !strings.Contains(row.ErrorMessage, "panic") {
		t.Errorf("the event failed with %q", row.ErrorMessage)
	}
}

//test:slow
func TestOnceWorksForAUserWhoMayOnlyInsertNotes(t *testing.T) {
	t.Parallel()
	r := fixture.NewRestorable(t) // roles belong to the whole server
	exec(t, r.Env, `create role app; grant usage on schema mesh to app; grant insert on mesh.inbox, effect to app; revoke execute on function mesh.home from public`)
	r.Handle(outbox.Handle(outbox.New(pgtest.Reopen(t, r.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = "app" })), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	r.Relay(outbox.RelayConfig{})
	id := r.Write(meshtest.Event("orders"))[0].Row.ID
	requireFirstAttempts(t, r.Env, 1)
	r.RequireEffects([]string{id})
}

// The warning comes after a wait that is longer than Timeout and AckWait.
func TestWaitForAConnectionCostsNoAttempt(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"pool", "wrapped pool", "ordered", "single connection"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			env.Relay(outbox.RelayConfig{})
			pool := poolOf(t, env, 1)
			var db onceDB = pool
			occupy := func() (release func()) {
				_, release = takeConn(t, pool)
				return release
			}
			switch kind {
			case "wrapped pool":
				db = fixture.WrappedPool{Pool: pool}
			case "single connection":
				conn, _ := takeConn(t, pool)
				db = conn
				began, done := make(chan struct{}), make(chan struct{})
				release := sync.OnceFunc(func() { close(done) })
				defer release()
				env.Handle(outbox.Handle(outbox.New(conn), mesh.RawRoute("slow", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error {
					close(began)
					<-done
					return nil
				}))
				occupy = func() func() {
					env.Write(meshtest.Event("slow"))
					<-began
					return release
				}
			}
			sub := outbox.Handle(outbox.New(db), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				if d.Redelivered {
					return errors.New("the message was not kept alive")
				}
				return fixture.Effect(ctx, tx, d)
			})
			sub.Timeout = 3 * time.Second
			sub.AckWait = 4 * time.Second
			sub.Concurrency = 3 // each event waits for the connection, and none for a slot
			sub.Unordered = kind != "ordered"
			log, _, _ := handleLogged(env, sub)
			env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched) // binding needs the connection too
			release := occupy()
			env.Write(fixture.Events("orders", 3)...)
			awaitExhausted(t, log)
			release()
			requireFirstAttempts(t, env, scan[int](t, env, `select count(*) from mesh.outbox`))
		})
	}
}

func TestShutdownHandsBackEventsThatWaitForAConnection(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered ", ordered), func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			env.Relay(outbox.RelayConfig{})
			pool := poolOf(t, env, 1)
			takeConn(t, pool)
			on := func(db onceDB) mesh.Subscription {
				sub := outbox.Handle(outbox.New(db), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
				sub.AckWait = time.Hour
				sub.Unordered = !ordered
				return sub
			}
			log, _, stop := handleLogged(env, on(pool))
			env.Write(fixture.Events("orders", 3)...)
			awaitExhausted(t, log)
			stop()
			if log.Has("handlers cancelled at shutdown") {
				t.Errorf("the shutdown waited for a connection:\n%s", log)
			}
			env.Handle(on(env.Pool))
			requireFirstAttempts(t, env, 3)
		})
	}
}

//test:slow
func TestEventSkippedWhileItWaitsForAConnectionIsNotHandled(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	pool := poolOf(t, env, 1)
	takeConn(t, pool)
	log, m, _ := handleLogged(env, outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	awaitExhausted(t, log)
	if _, err := fixture.Operator(env, m).Skip(t.Context(), id, operator.Action{By: "ann"}); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitAcked(t, env, "orders", 1)
	if n := fixture.EffectsOf(t, env, id); n != 0 {
		t.Errorf("the skipped event has %d effects", n)
	}
}

// The connection is taken before the payload is decoded.
func TestUndecodableEventGivesItsConnectionBack(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(outbox.Handle(outbox.New(fixture.WrappedPool{Pool: poolOf(t, env, 1)}), mesh.Route[chan int]{Consumer: "orders", Type: meshtest.Event("orders").Type}, func(context.Context, pgx.Tx, mesh.Delivery[chan int]) error { return nil }))
	env.Write(fixture.Events("orders", 3)...)
	env.AwaitCount(outbox.StatusFailed, 3)
}

func TestPauseHoldsAnEventThatWaitsForAConnection(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered ", ordered), func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
				env := fixture.WithEffects(t)
				env.Relay(outbox.RelayConfig{})
				pool := poolOf(t, env, 1)
				_, release := takeConn(t, pool)
				var paused atomic.Bool
				sub := outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
					if paused.Load() {
						t.Error("a handler started during the pause")
					}
					return fixture.Effect(ctx, tx, d)
				})
				sub.Unordered = !ordered
				m, _ := env.Handle(sub)
				ids := env.Write(fixture.Events("orders", 3)...)
				meshtest.Await(t, "the delivery", func() bool {
					info, err := fixture.RelayJetStream(t, env.NC).ConsumerInfo("MESH_EVENTS", "own_orders")
					return err == nil && (info.NumAckPending == 3 || ordered && info.NumAckPending == 1)
				})
				if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "orders", time.Now().Add(time.Hour), ""); err != nil {
					t.Fatal(err)
				}
				paused.Store(true)
				time.Sleep(2 * time.Second) // the time that a pause may take
				release()
				_, release = takeConn(t, pool) // after those that waited
				paused.Store(false)
				release()
				if _, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "orders"); err != nil {
					t.Fatal(err)
				}
				requireFirstAttempts(t, env, 3)
				if first := scan[string](t, env, `select event from effect order by ctid limit 1`); ordered && first != ids[0].Row.ID {
					t.Error("the first event was overtaken")
				}
			})
		})
	}
}

// Otherwise all that wait would start at once when a connection is free.
//
//test:slow
func TestEventsReserveNoRateWhileOneWaitsForAConnection(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	pool := poolOf(t, env, 1)
	_, release := takeConn(t, pool)
	sub := outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
	sub.Limit.Rate = 1
	log, _, _ := handleLogged(env, sub)
	env.Write(fixture.Events("orders", 3)...)
	awaitExhausted(t, log)
	release()
	_, release = takeConn(t, pool) // after those that waited
	if n := scan[int](t, env, `select count(*) from effect`); n == 3 {
		t.Error("all handlers started at once")
	}
	release()
	requireFirstAttempts(t, env, 3)
}

// The rate allows one start in this test, which must go to the second event.
//
//test:slow
func TestEventThatWaitedForAConnectionInVainUsesNoRate(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	pool := poolOf(t, env, 1)
	_, release := takeConn(t, pool)
	sub := outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
	sub.Limit = mesh.Limit{Rate: 1, Per: time.Hour}
	log, m, _ := handleLogged(env, sub)
	skipped := env.Write(meshtest.Event("orders"))[0].Row.ID
	awaitExhausted(t, log)
	if _, err := fixture.Operator(env, m).Skip(t.Context(), skipped, operator.Action{By: "ann"}); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitAcked(t, env, "orders", 1)
	release()
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
}
