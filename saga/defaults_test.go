//go:build full

package saga_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func quietExecutor(t *testing.T, cfg saga.Config) *saga.Executor {
	t.Helper()
	cfg.Logger = zerolog.Nop()
	x, err := saga.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// withoutDatabase is the Transactor of sagas that never commit.
type withoutDatabase struct{}

func (withoutDatabase) InTx(context.Context, func(pgx.Tx) error) error { return saga.ErrConflict }

// payWithoutID is like payInVain, but each call is a new saga.
func payWithoutID(ctx context.Context, x *saga.Executor) error {
	return saga.Execute(ctx, x, saga.Work[*till]{
		Aggregate: new(till),
		Logic:     func(_ context.Context, a *till) error { a.Require(payment{900}); return nil },
		Save:      func(context.Context, pgx.Tx, *till) error { return saga.ErrConflict },
	})
}

func TestExecutorIsDurableUnlessInMemory(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	for name, c := range map[string]struct {
		cfg     saga.Config
		durable bool
	}{
		"pool":                  {saga.Config{Pool: pool}, true},
		"pool and Transactor":   {saga.Config{Pool: pool, Transactor: withoutDatabase{}}, true},
		"pool, in memory":       {saga.Config{Pool: pool, InMemory: true}, false},
		"Transactor, in memory": {saga.Config{Transactor: withoutDatabase{}, InMemory: true}, false},
	} {
		if got := quietExecutor(t, c.cfg).Relay() != nil; got != c.durable {
			t.Errorf("%s: durable is %t, want %t", name, got, c.durable)
		}
	}
	for says, cfg := range map[string]saga.Config{
		"set Pool to the Transactor's database, or accept that with InMemory": {Transactor: withoutDatabase{}},
		"Pool is missing":      {InMemory: true},
		`"shop id"`:            {Pool: pool, Defaults: mesh.Defaults{Tenant: "shop id"}},
		"positive or mesh.Off": {Pool: pool, Relay: saga.RelayConfig{RetryFor: -time.Hour}},
	} {
		_, err := saga.New(cfg)
		expectError(t, "New", err, says)
	}
}

func TestUndosAreRetriedThroughANight(t *testing.T) {
	t.Parallel()
	w := &world{t: t, pool: pgtest.Pool(t, meshtest.Migrate)}
	actions := new(saga.Registry)
	saga.MustRegister(actions, refunding(func() error { return errors.New("closed") })[0].(saga.Action[*till, payment, bool]))
	for name, c := range map[string]struct {
		retryFor, age time.Duration
		outcome       string
	}{
		"a night":      {0, 22 * time.Hour, saga.OutcomeAborting},
		"a day":        {0, 24 * time.Hour, saga.OutcomeDead},
		"own RetryFor": {time.Hour, 2 * time.Hour, saga.OutcomeDead},
		"off":          {mesh.Off, 0, saga.OutcomeDead},
	} {
		x := quietExecutor(t, saga.Config{Pool: w.pool, Registry: actions, Relay: saga.RelayConfig{RetryFor: c.retryFor}})
		alone := must(saga.NewRelay(saga.RelayConfig{Pool: w.pool, Registry: actions, RetryFor: c.retryFor, Logger: zerolog.Nop()}))
		for maker, relay := range map[string]*saga.Relay{"New": x.Relay(), "NewRelay": alone} {
			w.exec(`truncate mesh.saga, mesh.saga_step`)
			if payInVain(t.Context(), x) == nil {
				t.Fatal("want a failure that leaves a charge")
			}
			w.exec(`update mesh.saga set created_at = now() - $1::interval`, c.age)
			for range saga.MaxPasses + 1 {
				w.expire()
				must(relay.RunOnce(t.Context()))
			}
			if got := query[string](w, `select outcome from mesh.saga`); got != c.outcome {
				t.Errorf("%s, %s: the saga is %s, want %s", name, maker, got, c.outcome)
			}
		}
	}
}

func TestDefaultsNameTheTimeoutOfAHangingAction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		for name, c := range map[string]struct {
			forward  func(context.Context) error
			deadline time.Duration
			named    bool
		}{
			"hangs":                 {hang, time.Hour, true},
			"ignores its context":   {func(context.Context) error { time.Sleep(time.Minute); return nil }, time.Hour, true},
			"the caller's deadline": {hang, time.Second, false},
		} {
			x := quietExecutor(t, saga.Config{InMemory: true, Transactor: withoutDatabase{}, Actions: saga.Actions{saga.Action[*till, payment, bool]{
				Code:       "pay",
				Forward:    func(ctx context.Context, _ saga.Key, _ *till, _ payment) (bool, error) { return true, c.forward(ctx) },
				Compensate: func(context.Context, saga.Key, payment, *bool) error { return nil },
			}}})
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			err := payWithoutID(ctx, x)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "Timeout of 30s") != c.named {
				t.Errorf("%s: got %v, want an exceeded deadline; names Timeout: %t", name, err, c.named)
			}
		}
		time.Sleep(time.Minute) // the abandoned call returns
	})
}

func TestDefaultsSendTheLogToSlog(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) { // in a process of its own, so it may change the default logger
		var log strings.Builder
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		x, err := saga.New(saga.Config{InMemory: true, Transactor: withoutDatabase{}, Actions: refunding(func() error { return errors.New("closed") })})
		if err != nil {
			t.Fatal(err)
		}
		if payWithoutID(t.Context(), x) == nil || !strings.Contains(log.String(), "a compensation failed") {
			t.Errorf("got the log %q, want the failed compensation", log.String())
		}
	})
}

func TestDefaultsKeepUndosFromTakingThePool(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		small := env.Pool.Config()
		small.MaxConns = 4
		pool, err := pgxpool.NewWithConfig(t.Context(), small)
		if err != nil {
			t.Fatal(err)
		}
		defer pool.Close()
		w := &world{t: t, pool: pool}
		env.Relay(outbox.RelayConfig{})
		for name, c := range map[string]struct {
			cfg      saga.Config
			taken    int32
			handlers bool
		}{
			"defaults":        {saga.Config{}, 3, false},
			"with handlers":   {saga.Config{}, 3, true},
			"own Concurrency": {saga.Config{Relay: saga.RelayConfig{Concurrency: 4}}, 4, false},
		} {
			var open atomic.Bool
			var held atomic.Int32
			answer := make(chan struct{})
			hold := func() error { held.Add(1); <-answer; return nil }
			c.cfg.Pool = pool
			c.cfg.Actions = refunding(func() error {
				if !open.Load() {
					return errors.New("closed")
				}
				return pool.AcquireFunc(t.Context(), func(*pgxpool.Conn) error { return hold() })
			})
			x := quietExecutor(t, c.cfg)
			const sagas = 6
			for range sagas {
				if payWithoutID(t.Context(), x) == nil {
					t.Fatal("want a failure that leaves a charge")
				}
			}
			open.Store(true)
			w.expire()
			stop := func() {}
			if c.handlers {
				_, stop = env.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error {
					return hold()
				}))
				env.Write(meshtest.Event("mail"))
				meshtest.Await(t, "the handler to hold a connection", func() bool { return held.Load() == 1 })
			}
			var undoing sync.WaitGroup
			undoing.Go(func() {
				if stats, err := x.Relay().RunOnce(t.Context()); err != nil || stats.Compensated != sagas {
					t.Errorf("%s: got %+v, %v; want all sagas undone", name, stats, err)
				}
			})
			time.Sleep(3 * time.Second)
			if got := held.Load(); got != c.taken {
				t.Errorf("%s: %d connections are held, want %d", name, got, c.taken)
			}
			close(answer)
			undoing.Wait()
			stop()
		}
	})
}
