//go:build full

package saga_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

// crashAfterCharge leaves a saga whose process has lost Postgres for good during its call.
func crashAfterCharge(t *testing.T, db *pgxpool.Pool, service string) {
	t.Helper()
	pool := must(pgxpool.NewWithConfig(t.Context(), db.Config()))
	x := quietExecutor(t, saga.Config{Pool: pool, Service: service, Actions: saga.Actions{saga.Action[*till, payment, bool]{
		Code:       "pay",
		Forward:    func(context.Context, saga.Key, *till, payment) (bool, error) { pool.Close(); return true, nil },
		Compensate: func(context.Context, saga.Key, payment, *bool) error { return errors.New("the process is gone") },
	}}})
	if payWithoutID(t.Context(), x) == nil {
		t.Fatal("want a failure that leaves a charge")
	}
}

// countingRefunds returns the actions of a service whose refunds succeed.
func countingRefunds(n *atomic.Int32) saga.Actions {
	return refunding(func() error { n.Add(1); return nil })
}

func TestRestartedServiceUndoesACrashWithoutRun(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		w := &world{t: t, pool: faketime.Pool(t)}
		crashAfterCharge(t, w.pool, "")
		var refunds atomic.Int32
		idle := must(saga.New(saga.Config{Pool: w.pool, Actions: countingRefunds(&refunds)}))
		time.Sleep(2*time.Minute + time.Second)
		if got := query[string](w, `select outcome from mesh.saga`); got != saga.OutcomeCompensated || refunds.Load() != 1 {
			t.Errorf("the saga is %s after %d refunds, want it compensated by one", got, refunds.Load())
		}
		runtime.KeepAlive(idle)
	})
}

func TestNextCommandUndoesAKilledOneWithoutRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	killed, next := w.order("", ok), w.order("", ok)
	s := spec(killed)
	s.Point = "called"
	s.At = 1
	if !w.child(s).killed {
		t.Fatal("the first process was not killed")
	}
	w.exec(`update mesh.saga set due_at = due_at - interval '2 min'`)
	told := w.child(spec(next)).told
	if got := query[string](w, `select outcome from mesh.saga where name = $1`, killed.ID); got != saga.OutcomeCompensated {
		t.Fatalf("the killed saga is %s, want compensated", got)
	}
	w.check(killed, toldNothing)
	w.check(next, told)
}

func TestStandbyLeavesASagaToARelayElsewhere(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		pool := faketime.Pool(t)
		var byAPI, byWorker atomic.Int32
		api := quietExecutor(t, saga.Config{Pool: pool, Actions: countingRefunds(&byAPI)})
		worker := quietExecutor(t, saga.Config{Pool: pool, Actions: countingRefunds(&byWorker)})
		meshtest.WithPool(t, pool).Run("worker", worker.Run)
		const crashes = 7
		for range crashes {
			crashAfterCharge(t, pool, "")
			time.Sleep(3 * time.Second)
		}
		time.Sleep(3 * time.Minute)
		if byAPI.Load() != 0 || byWorker.Load() != crashes {
			t.Errorf("the API made %d refunds and the worker %d, want all %d by the worker", byAPI.Load(), byWorker.Load(), crashes)
		}
		runtime.KeepAlive(api)
	})
}

func TestStandbyLeavesOtherSagasAlone(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		w := &world{t: t, pool: faketime.Pool(t)}
		for _, service := range []string{"", "books", "toys"} {
			crashAfterCharge(t, w.pool, service)
		}
		w.exec(`update mesh.saga set due_at = now() - interval '1 day'`)
		var refunds atomic.Int32
		toys := quietExecutor(t, saga.Config{Pool: w.pool, Service: "toys", Actions: countingRefunds(&refunds)})
		time.Sleep(2 * time.Minute)
		if left := query[string](w, `select string_agg(code, ' ' order by code) from mesh.saga_step where state = 'PENDING'`); left != "books/pay pay" || refunds.Load() != 1 {
			t.Errorf("%d refunds left %q untouched, want one refund, of toys", refunds.Load(), left)
		}
		runtime.KeepAlive(toys)
	})
}

func TestStandbyLeavesOldSagasToAnOperator(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		w := &world{t: t, pool: faketime.Pool(t)}
		crashAfterCharge(t, w.pool, "")
		w.exec(`update mesh.saga set name = 'old', created_at = now() - interval '8 days'`)
		crashAfterCharge(t, w.pool, "")
		w.exec(`update mesh.saga set name = 'weekend', created_at = now() - interval '3 days' where name <> 'old'`)
		idle := quietExecutor(t, saga.Config{Pool: w.pool, Actions: countingRefunds(new(atomic.Int32))})
		time.Sleep(3 * time.Minute)
		if got := query[string](w, `select string_agg(name, ' ') from mesh.saga where outcome = 'compensated'`); got != "weekend" {
			t.Errorf("the compensated sagas are %q, want only the younger one", got)
		}
		runtime.KeepAlive(idle)
	})
}

func TestStandbyDoesNotAddToTheConcurrencyOfABusyRelay(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		pool := faketime.Pool(t)
		for range 10 {
			crashAfterCharge(t, pool, "")
		}
		var byAPI atomic.Int32
		api := quietExecutor(t, saga.Config{Pool: pool, Actions: countingRefunds(&byAPI)})
		slow := refunding(func() error { time.Sleep(20 * time.Second); return nil })
		meshtest.WithPool(t, pool).Run("worker", quietExecutor(t, saga.Config{Pool: pool, Actions: slow, Relay: saga.RelayConfig{Concurrency: 1}}).Run)
		time.Sleep(3 * time.Minute)
		if n := byAPI.Load(); n != 0 {
			t.Errorf("the API made %d refunds beside the worker's one slot", n)
		}
		runtime.KeepAlive(api)
	})
}

func TestCatchingUpLeavesTheCallerTimeAndCostsNoPass(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		w := &world{t: t, pool: faketime.Pool(t)}
		crashAfterCharge(t, w.pool, "")
		w.exec(`update mesh.saga set name = 'left', due_at = now() - interval '2 min'`)
		var calls atomic.Int32
		x := quietExecutor(t, saga.Config{Pool: w.pool, Actions: saga.Actions{saga.Action[*till, payment, bool]{
			Code:    "pay",
			Forward: func(context.Context, saga.Key, *till, payment) (bool, error) { return true, nil },
			Compensate: func(ctx context.Context, _ saga.Key, _ payment, result *bool) error {
				if result != nil { // the caller's own saga
					return nil
				}
				calls.Add(1)
				<-ctx.Done()
				return ctx.Err()
			},
		}}})
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		_ = payWithoutID(ctx, x)
		if ctx.Err() != nil || calls.Load() != 1 {
			t.Errorf("after %d calls for the other saga, the caller's context says %v", calls.Load(), ctx.Err())
		}
		if passes := query[int](w, `select attempts from mesh.saga where name = 'left'`); passes != 0 {
			t.Errorf("the pass that was cut off counts as %d", passes)
		}
	})
}

// A saga that was running when the copy was made may have committed in the original.
func TestStandbyUndoesNothingInACopy(t *testing.T) {
	t.Parallel()
	original := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	if payWithoutID(t.Context(), quietExecutor(t, saga.Config{Pool: original.Pool, Actions: refunding(func() error { return errAway })})) == nil {
		t.Fatal("want a failure that leaves a charge")
	}
	clone := original.Copy()
	for name, c := range map[string]struct {
		pool    *pgxpool.Pool
		outcome string
	}{"copy": {clone.Pool, saga.OutcomeAborting}, "original": {original.Pool, saga.OutcomeCompensated}} {
		w := &world{t: t, pool: c.pool}
		w.exec(`update mesh.saga set name = 'left', due_at = now() - interval '2 min'`)
		_ = payWithoutID(t.Context(), quietExecutor(t, saga.Config{Pool: c.pool, Actions: countingRefunds(new(atomic.Int32))}))
		if got := query[string](w, `select outcome from mesh.saga where name = 'left'`); got != c.outcome {
			t.Errorf("in the %s the saga is %s, want %s", name, got, c.outcome)
		}
	}
}

func TestDroppedExecutorIsCollected(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	actions := func() weak.Pointer[saga.Registry] {
		registry := new(saga.Registry)
		must(saga.New(saga.Config{Pool: pool, Registry: registry, Logger: zerolog.Nop()}))
		return weak.Make(registry)
	}()
	meshtest.Await(t, "the executor's actions to be collected", func() bool {
		runtime.GC()
		return actions.Value() == nil
	})
}
