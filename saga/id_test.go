//go:build full

package saga_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/lineage"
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
}

// Both executions have the same keys, so the lost one must not undo what the repeat keeps.
func TestLostExecutionLeavesItsSagaToTheRepeat(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, fail string
		modes      []string
		effects    int
	}{
		{"the repeat commits", "", []string{ok, ok}, 2},
		{"the repeat fails before the second call", "rule", []string{ok}, 0},
	} {
		w := newWorld(t)
		ctx := handling(t, newOrigin())
		var repeated error
		lost := sell(ctx, w.executor(w.hooked(once("forward 2", func() {
			w.exec(loseAll)
			repeated = sell(ctx, w.executor(), c.fail, c.modes...)
		}))), "", ok, ok)
		w.toTheEnd(w.relay())
		if lost == nil || errors.Is(lost, saga.ErrInProgress) != (c.fail == "") || (repeated == nil) != (c.fail == "") || w.liveEffects() != c.effects {
			t.Errorf("%s: the lost execution got %v, and the repeat %v; %d effects, want %d", c.name, lost, repeated, w.liveEffects(), c.effects)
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
