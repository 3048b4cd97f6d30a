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

//test:slow
func TestHeldAggregateLeadsToItsExhaustedEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var repaired atomic.Bool
	sub := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if repaired.Load() {
			return nil
		}
		return mesh.Permanent(errors.New("the bank is down"))
	})
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	e := meshtest.Event("ledger")
	e.Type = "payment.booked"
	e.AggregateType = "account"
	e.AggregateID = "A-1"
	written := env.Write(e, e)
	head, follower := written[0].Row.ID, written[1].Row.ID
	meshtest.Await(t, "a held event", func() bool { row, _ := env.Row(follower); return row.HeldBy == head })

	b := newTab(t, serve(t, env).base, desk)
	b.open("/subscriptions")
	b.sees("account/A-1 waits behind a failure")
	b.open("/failures")
	b.press("payment.booked")
	b.sees("Waiting behind exhausted events of ledger: 1 later event of account/A-1")
	b.open("/dead-letters/1")
	b.sees("1 later event of account/A-1 will wait until this event is replayed")
	b.open("/events?status=pending")
	b.press("earlier event")
	b.sees("1 later event of account/A-1 will wait until this event is replayed")

	b.open("/subscriptions/ledger")
	b.sees("1 exhausted. 1 event is waiting.")
	b.sees("payment.booked is exhausted: the bank is down")
	repaired.Store(true)
	b.press("Replay…")
	b.confirm("Replay")
	env.AwaitStatus(follower, outbox.StatusDispatched)
	b.gone("Aggregates that wait")
}
