//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A machine has connections to Postgres. Once it has vanished, nothing of it reaches Postgres, not even a close.
type machine struct {
	pool     *pgxpool.Pool
	vanished atomic.Bool
}

func newMachine(t *testing.T, env *meshtest.Env) *machine {
	m := new(machine)
	m.pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		dial := c.DialFunc
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if m.vanished.Load() {
				return nil, net.ErrClosed
			}
			conn, err := dial(ctx, network, address)
			if err == nil {
				context.AfterFunc(t.Context(), func() { conn.Close() })
			}
			return machineConn{conn, m}, err
		}
	})
	return m
}

type machineConn struct {
	net.Conn
	of *machine
}

func (c machineConn) Write(p []byte) (int, error) {
	if c.of.vanished.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func (c machineConn) Close() error {
	if c.of.vanished.Load() {
		return c.SetDeadline(time.Now())
	}
	return c.Conn.Close()
}

func TestNotesOfAVanishedMachineAreFreedSoonAfterTheTimeout(t *testing.T) {
	t.Parallel()
	for _, batches := range []bool{false, true} {
		t.Run(fmt.Sprint("batches=", batches), func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			pgtest.Alter(t, env.Pool, "idle_in_transaction_session_timeout = '1d'") // as some providers have it
			env.Relay(outbox.RelayConfig{})
			subscription := func(pool *pgxpool.Pool, before func()) mesh.Subscription {
				route := mesh.RawRoute("orders", mesh.AnyType)
				sub := outbox.Handle(outbox.New(pool), route, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
					before()
					return fixture.Effect(ctx, tx, d)
				})
				if batches {
					sub = outbox.HandleBatch(outbox.New(pool), route, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[[]byte]) error {
						before()
						for _, d := range b {
							d.Fail(fixture.Effect(ctx, tx, d.Delivery))
						}
						return nil
					})
				}
				sub.Timeout = 3 * time.Second
				sub.Backoff = mesh.Backoff{Base: time.Second, Cap: time.Second}
				return sub
			}
			dying := newMachine(t, env)
			_, stop := env.Handle(subscription(dying.pool, func() { dying.vanished.Store(true) }))
			env.Write(meshtest.Event("orders"), meshtest.Event("orders"), meshtest.Event("orders"))
			meshtest.Await(t, "the machine to vanish during a handler", dying.vanished.Load)
			stop()

			env.Handle(subscription(env.Pool, func() {}))
			env.AwaitCount(outbox.StatusDispatched, 3)
			if effects := scan[int](t, env, `select count(*) from effect`); effects != 3 {
				t.Errorf("got %d effects of 3 events", effects)
			}
		})
	}
}

func TestIdleLimitIsOfTheHandlersTransactionAlone(t *testing.T) {
	t.Parallel()
	const setting = `select extract(epoch from current_setting('idle_in_transaction_session_timeout')::interval)::float8`
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	for name, c := range map[string]struct {
		ofDatabase, timeout, least, most time.Duration
	}{
		"default": {0, 0, 10 * time.Second, 40 * time.Second},
		"lower":   {9 * time.Second, time.Hour, 9 * time.Second, 9 * time.Second},
		"longest": {0, 1000 * time.Hour, 500 * time.Hour, 1000 * time.Hour},
	} {
		cfg := env.Pool.Config()
		cfg.MaxConns = 1
		cfg.ConnConfig.RuntimeParams["idle_in_transaction_session_timeout"] = fmt.Sprint(c.ofDatabase.Milliseconds())
		pool := pgtest.Open(t, cfg)
		var within atomic.Int64
		sub := outbox.Handle(outbox.New(pool), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[[]byte]) error {
			var seconds float64
			err := tx.QueryRow(ctx, setting).Scan(&seconds)
			within.Store(int64(seconds * float64(time.Second)))
			return err
		})
		sub.Timeout = c.timeout
		env.Handle(sub)
		env.AwaitStatus(env.Write(meshtest.Event(name))[0].Row.ID, outbox.StatusDispatched)
		var after float64
		requireNoError(t, pool.QueryRow(t.Context(), setting).Scan(&after))
		if got := time.Duration(within.Load()); got < c.least || got > c.most || after != c.ofDatabase.Seconds() {
			t.Errorf("%s: the limit is %s in the handler, and %g s afterwards", name, got, after)
		}
	}
}

// Postgres ends the transaction, but the hung run keeps its place in the pool.
func TestRetriesOfAHungEventDoNotTakeThePool(t *testing.T) {
	t.Parallel()
	for _, hangs := range []string{"the handler", "OnExhausted"} {
		t.Run(hangs, func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
				env := fixture.WithEffects(t)
				env.Relay(outbox.RelayConfig{})
				var runs atomic.Int32
				gate := make(chan struct{})
				hang := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
					runs.Add(1)
					<-gate
					return fixture.Effect(ctx, tx, d)
				}
				route := mesh.RawRoute("orders", mesh.AnyType)
				sub := outbox.Handle(outbox.New(env.Pool), route, hang)
				if hangs == "OnExhausted" {
					refuse := func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }
					sub = outbox.OnExhausted(outbox.Handle(outbox.New(env.Pool), route, refuse),
						func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte], _ error) error { return hang(ctx, tx, d) })
				}
				sub.Timeout = 5 * time.Second
				sub.Backoff = mesh.Backoff{Base: time.Second, Cap: time.Second}
				env.Handle(sub)
				id := env.Write(meshtest.Event("orders"))[0].Row.ID
				time.Sleep(time.Minute)
				if runs.Load() != 1 {
					t.Errorf("%d runs hang on one event", runs.Load())
				}
				close(gate)
				time.Sleep(20 * time.Second)
				if effects := fixture.EffectsOf(t, env, id); effects != 1 {
					t.Errorf("got %d effects", effects)
				}
			})
		})
	}
}
