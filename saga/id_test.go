//go:build full

package saga_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

func sell(ctx context.Context, x *saga.Executor, fail string, modes ...string) error {
	work := (&order{ID: "o", Modes: modes, Fail: fail}).command()
	work.ID, work.Request = "r", "ada"
	return saga.Execute(ctx, x, work)
}

func newOrigin() lineage.Origin {
	return lineage.Origin{ID: uuid.Must(uuid.NewV7()).String()}
}

func handling(t *testing.T, o lineage.Origin) context.Context {
	return lineage.Handling(t.Context(), lineage.Cause{ID: o.ID}, o)
}

func TestHandlerThatRunsALostSagaAgainChargesOnce(t *testing.T) {
	t.Parallel()
	w, env := newWorld(t), meshtest.New(t)
	x := w.executor()
	env.Handle(mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if err := sell(ctx, x, "", ok, ok); err != nil || d.Attempt > 1 {
			return err
		}
		_, err := w.pool.Exec(ctx, loseAll)
		return errors.Join(err, errors.New("the database has failed over"))
	}))
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(meshtest.Event("billing"))[0].Row.ID, outbox.StatusDispatched)
	if effects, orders := w.liveEffects(), query[int](w, `select count(*)::int from orders`); effects != 2 || orders != 1 {
		t.Errorf("%d effects and %d orders, want 2 and 1", effects, orders)
	}
}

func TestHandlersRetryAndReplayRunAnUndoneSagaAgain(t *testing.T) {
	t.Parallel()
	w, env := newWorld(t), meshtest.New(t)
	x := w.executor()
	var mended atomic.Bool
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if mended.Load() {
			return sell(ctx, x, "", ok)
		}
		err := sell(ctx, x, "save", ok)
		if d.Attempt > 1 {
			return mesh.Permanent(err)
		}
		return err
	}))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("billing"))[0].Row.ID
	meshtest.Await(t, "the event's exhaustion", func() bool {
		row, attempts := env.Row(id)
		return row.Status == outbox.StatusFailed && len(attempts) == 2
	})
	mended.Store(true)
	if _, err := (operator.Operator{DB: env.Pool, Mesh: m}).Replay(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
	if sagas := query[int](w, `select count(*)::int from mesh.saga`); sagas != 3 || w.liveEffects() != 1 {
		t.Errorf("%d sagas and %d effects, want 3 and 1", sagas, w.liveEffects())
	}
}

func TestOnlyAHandlerThatReturnsTheErrorFreesAFailedID(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x, origin := w.executor(), newOrigin()
	attempt := func(fail string, returns func(error) error) error {
		ctx := handling(t, origin)
		err := sell(ctx, x, fail, ok)
		lineage.Returned(ctx, returns(err))
		return err
	}
	wraps := func(err error) error { return errors.Join(errors.New("sell"), err) }
	expectRepeat := func(after string, returns func(error) error) {
		t.Helper()
		if err := attempt("", returns); !errors.As(err, new(*saga.RepeatedError)) {
			t.Fatalf("after %s: got %v, want a RepeatedError", after, err)
		}
	}
	_ = attempt("rule", func(error) error { return nil })
	expectRepeat("a handler's success", func(error) error { return errors.New("the fallback's mail has failed") })
	w.exec(`update mesh.saga_step set state = 'SKIPPED'`)
	expectRepeat("another error", wraps)
	w.exec(`update mesh.saga_step set state = 'COMPENSATED'`)
	expectRepeat("a skipped step", wraps)
	if err := attempt("", wraps); err != nil {
		t.Fatal(err)
	}
	w.exec(`delete from mesh.saga_step where state = 'CONFIRMED'; delete from mesh.saga where outcome = 'committed'; delete from orders`)
	if err := attempt("", wraps); err != nil || w.liveEffects() != 1 {
		t.Errorf("after the loss of the last try: error %v and %d effects, want 1", err, w.liveEffects())
	}
}

func TestOtherWorkWithTheSameIDGetsNewKeys(t *testing.T) {
	t.Parallel()
	w, first := newWorld(t), newOrigin()
	x, effects := w.executor(), 0
	expectNew := func(who string, ctx context.Context, x *saga.Executor, modes ...string) {
		t.Helper()
		effects += len(modes)
		if err := sell(ctx, x, "", modes...); err != nil || w.liveEffects() != effects {
			t.Fatalf("%s: error %v and %d effects, want %d", who, err, w.liveEffects(), effects)
		}
	}
	expectNew("a handler", handling(t, first), x, ok)
	expectNew("the handler in another database", handling(t, first), w.executorOn(pgtest.Pool(t, serviceDatabase)), ok)

	purger := w.relay(func(c *saga.RelayConfig) { c.Retention = time.Hour })
	earlier := lineage.Origin{ID: uuid.NewString(), Time: time.Now().Add(-3 * time.Hour)}
	w.exec(loseAll)
	expectNew("an earlier event's handler", handling(t, earlier), x, ok)
	w.exec(`update mesh.saga set settled_at = now() - interval '2 hours'; delete from orders`)
	if err := purger.Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	if query[bool](w, `select exists (select from mesh.saga_step) or exists (select from mesh.saga where request_id is not null)`) {
		t.Error("the purge has left a step or the ID")
	}
	expectNew("its replay after the purge", handling(t, earlier), x, ok)

	for who, ctx := range map[string]context.Context{"another event's handler": handling(t, newOrigin()), "a client": t.Context(), "a client again": t.Context()} {
		w.exec(loseAll)
		expectNew(who, ctx, x, ok)
	}
	w.exec(loseAll)
	expectNew("the first handler with other calls", handling(t, first), x, ok, ok)
}

func TestRetriesOfBatchesAndCommandsRunAnUndoneSagaAgain(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T, *meshtest.Env, func(context.Context) error){
		"batch": func(_ *testing.T, env *meshtest.Env, run func(context.Context) error) {
			env.Handle(mesh.HandleBatch(mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, _ mesh.Batch[[]byte]) error { return run(ctx) }))
			env.Relay(outbox.RelayConfig{})
			env.Write(meshtest.Event("billing"))
		},
		"command": func(t *testing.T, env *meshtest.Env, run func(context.Context) error) {
			m := env.NewMesh()
			x := command.NewExecutor(m, command.ExecutorConfig{})
			x.Handle(command.On("bank", "pay", func(ctx context.Context, _ command.Delivery[int]) error { return run(ctx) }))
			env.Run("commands", x.Run)
			pay := command.Command{Consumer: "bank", Type: "pay", AggregateType: "order", AggregateID: "1", IdempotencyKey: "pay:1", Payload: []byte("1")}
			if _, err := (command.Commands{Mesh: m}).Enqueue(t.Context(), pay); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			x := w.executor()
			var runs atomic.Int32
			start(t, meshtest.New(t), func(ctx context.Context) error {
				if runs.Add(1) == 1 {
					return sell(ctx, x, "save", ok)
				}
				return sell(ctx, x, "", ok)
			})
			meshtest.Await(t, "the order", func() bool { return query[bool](w, `select exists (select from orders)`) })
			if n := w.liveEffects(); n != 1 {
				t.Errorf("%d effects, want 1", n)
			}
		})
	}
}

// Both executions have the same keys, so the lost one must not undo what the repeat keeps.
func TestLostExecutionLeavesItsSagaToTheRepeat(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		modes   []string // of the repeat
		effects int
	}{
		{[]string{ok, ok}, 2},
		{[]string{refuse, ok}, 0},
		{[]string{ok, refuse}, 0},
	} {
		w := newWorld(t)
		ctx := handling(t, newOrigin())
		var repeated error
		lost := sell(ctx, w.executor(w.hooked(once("forward 2", func() {
			w.exec(loseAll)
			repeated = sell(ctx, w.executor(), "", c.modes...)
		}))), "", ok, ok)
		w.toTheEnd(w.relay())
		if lost == nil || errors.Is(lost, saga.ErrInProgress) != (c.effects > 0) || (repeated == nil) != (c.effects > 0) || w.liveEffects() != c.effects {
			t.Errorf("%v: the lost execution got %v, and the repeat %v; %d effects, want %d", c.modes, lost, repeated, w.liveEffects(), c.effects)
		}
	}
}

func TestLostExecutionDoesNotCommitARunningRepeat(t *testing.T) {
	t.Parallel()
	for _, lostAfter := range []string{"forward 1", "forward 2"} {
		w := newWorld(t)
		ctx := handling(t, newOrigin())
		begun, goOn, repeated := make(chan struct{}), make(chan struct{}), make(chan error)
		repeat := w.executor(w.hooked(once("forward 1", func() { close(begun); <-goOn })))
		lost := sell(ctx, w.executor(func(c *saga.Config) { c.SettleTimeout = time.Second }, w.hooked(once(lostAfter, func() {
			w.exec(loseAll)
			go func() { repeated <- sell(ctx, repeat, "", ok, ok) }()
			<-begun
		}))), "", ok, ok)
		close(goOn)
		if err := <-repeated; lost == nil || err != nil || w.liveEffects() != 2 {
			t.Errorf("lost after %s: it got %v, and the repeat %v; %d effects, want 2", lostAfter, lost, err, w.liveEffects())
		}
	}
}

func TestUndoThatMayHaveHitTheRepeatIsLogged(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ctx := handling(t, newOrigin())
	var log logtest.Log
	x := w.executor(func(c *saga.Config) { c.Logger = zerolog.New(&log) }, w.hooked(once("undo 1", func() {
		w.exec(loseAll)
		if _, err := w.part.pool.Exec(ctx, `delete from mesh.barrier`); err != nil { // as at a gateway that does not refuse the key
			t.Error(err)
		}
		if err := sell(ctx, w.executor(), "", ok); err != nil {
			t.Error(err)
		}
	})))
	if err := sell(ctx, x, "rule", ok); err == nil || !log.Has("one of its calls may be undone") {
		t.Errorf("got the error %v and the log %s", err, &log)
	}
}
