//go:build full

package consoletest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestReplayOffersToLeaveOutOvertakenEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var repaired atomic.Bool
	sub := mesh.Handle(mesh.RawRoute("view", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Type == "order.moved" && !repaired.Load() {
			return mesh.Permanent(errors.New("a bug"))
		}
		return nil
	})
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	write := func(eventType, order, status string) string {
		e := meshtest.Event("view")
		e.Type, e.AggregateID = eventType, order
		return env.AwaitStatus(env.Write(e)[0].Row.ID, status).ID
	}
	overtaken := write("order.moved", "O-1", outbox.StatusFailed)
	// As if it had been exhausted before its subscriber became ordered.
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set passed_in = generation where id = $1`, overtaken); err != nil {
		t.Fatal(err)
	}
	write("order.cancelled", "O-1", outbox.StatusDispatched)
	latest := write("order.moved", "O-2", outbox.StatusFailed)
	repaired.Store(true)

	b := newTab(t, serve(t, env).base, desk)
	b.open("/events?exhausted=true")
	b.sees("O-2")
	b.press("Select this page")
	b.press("Replay")
	b.sees("Replay 2 events?")
	b.press("Leave out 1 overtaken event")
	b.sees("Replay 1 event?")
	b.confirm("Replay 1")
	env.AwaitStatus(latest, outbox.StatusDispatched)
	if row, _ := env.Row(overtaken); row.Status != outbox.StatusFailed {
		t.Errorf("the overtaken event is %s", row.Status)
	}
}
