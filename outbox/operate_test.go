package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// switchable is a handler whose result a test changes.
type switchable struct {
	sink
	fail atomic.Pointer[error]
}

func (h *switchable) set(err error) { h.fail.Store(&err) }

func (h *switchable) on(consumer string) mesh.Subscription {
	sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		h.handle(ctx, d)
		if err := h.fail.Load(); err != nil {
			return *err
		}
		return nil
	})
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	return sub
}

func operator(env *meshtest.Env, m *mesh.Mesh) outbox.Operator {
	return outbox.Operator{DB: env.Pool, Mesh: m}
}

func TestOfOperatorsThatMeetOneWins(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h switchable
	h.set(mesh.Permanent(errors.New("down")))
	m, _ := env.Handle(h.on("orders"))
	op := operator(env, m)
	for round := range 10 {
		id := env.Write(keyed(fmt.Sprintf("meet:%d", round)))[0].Row.ID
		env.AwaitStatus(id, outbox.StatusFailed)
		results := make(chan error, 4)
		for range 2 {
			go func() { _, err := op.Skip(context.Background(), id, outbox.Action{}); results <- err }()
			go func() { _, err := op.Dispatch(context.Background(), id, outbox.Action{}); results <- err }()
		}
		won := 0
		for range 4 {
			err := <-results
			var state *outbox.StateError
			switch {
			case err == nil:
				won++
			case !errors.As(err, &state):
				t.Errorf("round %d: %v", round, err)
			}
		}
		row, _ := env.Row(id)
		if won != 1 || row.Status != outbox.StatusSkipped && row.Status != outbox.StatusDispatched {
			t.Errorf("round %d: %d won, the event is %s", round, won, row.Status)
		}
	}
}
