//go:build full

package consoletest

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// postponeOrders postpones two events of order O-2, and fails one of O-3.
func postponeOrders(t *testing.T) (env *meshtest.Env, unpaid, broken string) {
	env = meshtest.New(t)
	env.Handle(mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "O-3" {
			return mesh.RetryAfter(time.Hour, errors.New("the carrier is down"))
		}
		return mesh.Postpone(time.Hour, errors.New("not <b>paid</b> yet"))
	}))
	env.Relay(outbox.RelayConfig{})
	write := func(order string) string {
		e := meshtest.Event("shipping")
		e.Type, e.AggregateID = "order.placed", order
		return env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusFailed).ID
	}
	write("O-2")
	return env, write("O-2"), write("O-3")
}

func TestPostponedEventsStandApartFromFailures(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env, unpaid, broken := postponeOrders(t)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/")
	b.sees("order.placed is postponed in shipping")
	b.sees("not <b>paid</b> yet")
	b.open("/failures?show=postponed")
	b.sees("1 event is retrying. 2 events are postponed")
	b.sees("This is no failure.")
	b.gone("Skip all")
	b.open("/events/" + unpaid)
	b.sees("shipping has postponed this event")
	b.open("/find?id=O-2")
	b.sees("O-2 is postponed at shipping")
	b.open("/events?state=postponed")
	b.sees("O-2")
	b.gone("O-3")
	b.open("/events?state=retrying")
	b.sees("O-3")
	b.gone("O-2")

	b.open("/events?status=failed")
	b.sees("O-3")
	b.press("Select this page")
	b.press("Select all matching")
	b.press("Skip…")
	b.sees("This includes 2 postponed events.")
	b.press("Leave out postponed events")
	b.sees("Skip 1 event matching the filters?")
	b.await("the focus on the reason", func() bool { return eval[bool](b, `document.activeElement.id === 'many-why'`) })
	b.keys("lost\tskip 1")
	b.confirm("Skip 1")
	env.AwaitStatus(broken, outbox.StatusSkipped)
	env.AwaitCount(outbox.StatusFailed, 2)
}

func TestFollowerOfAPostponedEventIsWaiting(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	shipping := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Postpone(time.Hour, errors.New("not paid yet"))
	})
	env.Handle(shipping)
	env.Relay(outbox.RelayConfig{})
	unpaid := env.Write(meshtest.Event("shipping"), meshtest.Event("shipping"))[0].Row.ID
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events?state=postponed")
	b.rowsAre(1)
	b.shows("nav.tabs", "All 2", "Waiting 1", "Postponed 1")
	b.open("/events?state=waiting")
	b.rowsAre(1)
	b.open("/events/" + unpaid)
	b.sees("not paid yet")
}
