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

	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func sell(ctx context.Context, x *saga.Executor, fail string, modes ...string) error {
	work := (&order{ID: "o", Modes: modes, Fail: fail}).command()
	work.ID, work.Request = "r", "ada"
	return saga.Execute(ctx, x, work)
}

func newOrigin() lineage.Origin {
	return lineage.Origin{ID: uuid.Must(uuid.NewV7()).String(), Subscriber: "billing"}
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
	if _, err := (outbox.Operator{DB: env.Pool, Mesh: m}).Replay(t.Context(), id, outbox.Action{}); err != nil {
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
	first := newOrigin()
	otherSubscriber := lineage.Origin{ID: first.ID, Subscriber: "fees"}
	old := lineage.Origin{ID: uuid.NewString(), Time: time.Now().Add(-2 * time.Hour)}
	w := newWorld(t)
	x := w.executor(func(c *saga.Config) { c.Relay.Retention = time.Hour })
	for i, c := range []struct {
		who string
		ctx context.Context
	}{
		{"a handler", handling(t, first)},
		{"another event's handler", handling(t, newOrigin())},
		{"another subscriber of the event", handling(t, otherSubscriber)},
		{"an old event's handler", handling(t, old)},
		{"its replay after the purge", handling(t, old)},
		{"a client", t.Context()},
		{"a client after the purge", t.Context()},
	} {
		w.exec(loseAll)
		if err := sell(c.ctx, x, "", ok); err != nil || w.liveEffects() != i+1 {
			t.Fatalf("%s: error %v and %d effects, want %d", c.who, err, w.liveEffects(), i+1)
		}
	}
	w.exec(loseAll)
	before := w.liveEffects()
	if err := sell(handling(t, first), x, "", ok, ok); err != nil || w.liveEffects() != before+2 {
		t.Errorf("the first handler with other calls: error %v and %d new effects, want 2", err, w.liveEffects()-before)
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
