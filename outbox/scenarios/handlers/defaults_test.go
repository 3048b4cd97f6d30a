//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// withRelay runs a test on fake time, with a relay.
func withRelay(t *testing.T, test func(*testing.T, *meshtest.Env)) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		test(t, env)
	})
}

func subscriberOn(db outbox.Beginner, name string, fn func(context.Context) error) mesh.Subscription {
	return outbox.Handle(outbox.New(db), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error { return fn(ctx) })
}

func batchSubscriberOn(db outbox.Beginner, name string, fn func(context.Context) error) mesh.Subscription {
	s := outbox.HandleBatch(outbox.New(db), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Batch[[]byte]) error { return fn(ctx) })
	s.BatchSize = 2
	return s
}

func writeToEach(env *meshtest.Env, n int, consumers ...string) {
	for _, consumer := range consumers {
		env.Write(slices.Repeat([]mesh.Event{meshtest.Event(consumer)}, n)...)
	}
}

func returnAtOnce(context.Context) error { return nil }

func hangUntilCutOff(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestDefaultsFillOnlyZeroSettings(t *testing.T) {
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		check := func(wantAdvice bool, want string, subs ...mesh.Subscription) {
			t.Helper()
			log, m, stop := handleLogged(env, subs...)
			defer stop()
			requireNoError(t, engine.Of(m).WaitStarted(t.Context()))
			var processes []roster.Process
			meshtest.Await(t, "the process", func() bool {
				processes, _ = upkeep.Processes(t.Context(), m)
				return len(processes) == 1
			})
			var got []string
			for _, s := range processes[0].Subscriptions {
				state, err := engine.Of(m).Registry.Subscription(t.Context(), s.Name)
				requireNoError(t, err)
				got = append(got, strings.TrimSpace(fmt.Sprintf("%s %gs %gh %d/%d %s", s.Name, s.Timeout.Seconds(), s.RetryFor.Hours(), s.Concurrency, s.SharedConnections, state.Durable.FairBy)))
			}
			if text := strings.Join(got, ", "); text != want || log.Has("small-pool") != wantAdvice {
				t.Errorf("got %q, want %q and advice %t; the log:\n%s", text, want, wantAdvice, log)
			}
		}
		pool := poolOf(t, env, 4)
		on := func(name string) mesh.Subscription { return subscriberOn(pool, name, returnAtOnce) }
		plain := func(name string) mesh.Subscription {
			return mesh.Handle(mesh.RawRoute(name, "other"), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		}
		check(false, "a 30s 23h 3/3", on("a"))
		check(false, "a 30s 23h 16/3", on("a"), plain("a"))
		check(false, "a 30s 23h 1/1", subscriberOn(poolOf(t, env, 2), "a", returnAtOnce))
		check(false, "a 30s 23h 16/75", subscriberOn(poolOf(t, env, 100), "a", returnAtOnce))
		check(false, "a 30s 23h 16/0", subscriberOn(struct{ outbox.Beginner }{pool}, "a", returnAtOnce))

		env.Mesh.Defaults.Tenant = "tenant"
		builtIn := engine.BuiltIn
		check(false, "a 30s 23h 2/3 tenant, b 30s 23h 2/3 tenant, flow 90s 23h 2/3, hook 600s 0h 16/0, tap 30s 23h 2/3 tenant",
			on("a"), batchSubscriberOn(pool, "b", returnAtOnce), builtIn(on("flow")), builtIn(plain("hook")), mesh.Tap("tap", on("a")))

		env.Mesh.RetryFor = time.Hour
		sibling := plain("b")
		sibling.Timeout = time.Minute
		sibling.MaxAttempts = 3
		sibling.FairBy = "shop"
		sibling.Concurrency = 1
		check(false, "a 30s 1h 2/2 tenant, b 60s 0h 1/0 shop", on("a"), on("b"), sibling)
		sibling.Concurrency = 3
		check(true, "a 30s 1h 1/1 tenant, b 60s 0h 3/0 shop", on("a"), on("b"), sibling)
	})
}

// Each handler needs a second connection, and the last ones wait for longer than their Timeout and their AckWait.
func TestDefaultsLeaveAConnectionAndWaitingCostsNothing(t *testing.T) {
	meshtest.Jobs(t)
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		pool := poolOf(t, env, 4)
		var running atomic.Int64
		slow := func(ctx context.Context) error {
			defer running.Add(-1)
			if n := running.Add(1); n > 3 {
				t.Errorf("%d handlers run on a pool of 4", n)
			}
			time.Sleep(18 * time.Second)
			return pool.Ping(ctx)
		}
		env.Handle(subscriberOn(pool, "a", slow), batchSubscriberOn(pool, "b", slow))
		env.Handle(subscriberOn(&struct{ *pgxpool.Pool }{pool}, "c", slow), subscriberOn(pool, "d", slow))
		writeToEach(env, 2, "a", "b", "c", "d")
		requireFirstAttempts(t, env, 8)
	})
}

func TestDefaultsKeepAConnectionFromHangingSubscribers(t *testing.T) {
	meshtest.Jobs(t)
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		pool := poolOf(t, env, 4)
		env.Mesh.DrainTimeout = time.Second
		var began, ended, blamed atomic.Int64
		env.Log = env.Log.Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, text string) {
			if strings.Contains(text, "enlarge the pool") {
				blamed.Add(1)
			}
		}))
		hang := func(ctx context.Context) error {
			began.Add(1)
			defer ended.Add(1)
			return hangUntilCutOff(ctx)
		}
		env.Handle(subscriberOn(pool, "a", hang), subscriberOn(pool, "b", hang), subscriberOn(pool, "c", hang), subscriberOn(pool, "quick", returnAtOnce))
		requireQuick := func(total int) {
			t.Helper()
			time.Sleep(3 * time.Second) // the hanging handlers take what they can
			before := ended.Load()
			writeToEach(env, 5, "quick")
			env.AwaitCount(outbox.StatusDispatched, total)
			if ended.Load() != before {
				t.Fatal("the quick subscriber has waited for a hanging call")
			}
		}
		writeToEach(env, 10, "a")
		meshtest.Await(t, "hanging calls", func() bool { return began.Load() >= 2 })
		requireQuick(5)
		writeToEach(env, 10, "b")
		meshtest.Await(t, "the first calls to be cut off", func() bool { return ended.Load() >= 3 })
		requireQuick(10)
		writeToEach(env, 10, "c")
		meshtest.Await(t, "calls of all three to be cut off", func() bool { return ended.Load() >= 8 })
		requireQuick(15)
		if n := blamed.Load(); n > 0 {
			t.Errorf("%d warnings blame the pool", n)
		}
	})
}

// A restarted process does not know yet whose calls hang. The subscriber "some" calls out for every third event.
//
//test:slow
func TestQuickSubscriberWaitsOnlyOnceAfterARestartInAHang(t *testing.T) {
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		pool := poolOf(t, env, 4)
		env.Mesh.DrainTimeout = time.Second
		var calls, ended atomic.Int64
		var firstHang atomic.Pointer[time.Time] // of "some"
		hang := func(ctx context.Context) error {
			defer ended.Add(1)
			return hangUntilCutOff(ctx)
		}
		subs := []mesh.Subscription{subscriberOn(pool, "quick", returnAtOnce), subscriberOn(pool, "some", func(ctx context.Context) error {
			if calls.Add(1)%3 == 0 {
				firstHang.CompareAndSwap(nil, new(time.Now()))
				return hang(ctx)
			}
			return nil
		})}
		hanging := []string{"a", "b", "c", "d", "e"}
		for _, name := range hanging {
			subs = append(subs, subscriberOn(pool, name, hang))
		}
		env.Handle(subs...)
		writeToEach(env, 20, append(hanging, "some")...)
		awaitQuick := func() {
			id := env.Write(meshtest.Event("quick"))[0].Row.ID
			for row, _ := env.Row(id); row.Status != outbox.StatusDispatched; row, _ = env.Row(id) {
				time.Sleep(500 * time.Millisecond)
			}
		}
		awaitQuick()
		for calls.Load() < 3 || ended.Load() < 3 { // nobody can know of its first hanging call
			time.Sleep(time.Second)
		}
		time.Sleep(31 * time.Second)
		// A slow call is remembered for ten times its length. Afterwards "some" may pass for quick again.
		forgotten := firstHang.Load().Add(11 * 30 * time.Second)
		for time.Until(forgotten) > 3*time.Second {
			began := time.Now()
			awaitQuick()
			if waited := time.Since(began); waited > 3*time.Second {
				t.Fatalf("the quick subscriber has waited for %s", waited)
			}
			time.Sleep(15 * time.Second)
		}
	})
}

func TestDefaultsCutOffAHangingCallAndNameTheTimeout(t *testing.T) {
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		pool := poolOf(t, env, 4)
		env.Mesh.DrainTimeout = time.Second
		env.Handle(subscriberOn(pool, "a", hangUntilCutOff), subscriberOn(pool, "deaf", func(context.Context) error { return hangUntilCutOff(t.Context()) }))
		for _, w := range env.Write(meshtest.Event("a"), meshtest.Event("deaf")) {
			if row := env.AwaitStatus(w.Row.ID, outbox.StatusFailed); !strings.Contains(row.ErrorMessage, "its Timeout of 30s") {
				t.Errorf("%s failed with %q", row.Consumer, row.ErrorMessage)
			}
		}
	})
}

func TestDefaultsDoNotBlameThePoolForAnOutage(t *testing.T) {
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		var up atomic.Bool
		cfg := env.Pool.Config()
		cfg.MaxConns = 2
		dial := cfg.ConnConfig.DialFunc
		cfg.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if !up.Load() {
				return nil, errors.New("down")
			}
			return dial(ctx, network, address)
		}
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		requireNoError(t, err)
		t.Cleanup(pool.Close)
		log, _, _ := handleLogged(env, subscriberOn(pool, "a", returnAtOnce), subscriberOn(pool, "b", returnAtOnce))
		writeToEach(env, 1, "a", "b")
		time.Sleep(15 * time.Second)
		up.Store(true)
		requireFirstAttempts(t, env, 2)
		if log.Has(exhaustedWarning) {
			t.Errorf("the log blames the pool:\n%s", log)
		}
	})
}
