package guide

import (
	"context"
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func TestMain(m *testing.M) { outboxtest.Main(m, outboxtest.SQL(Tables)) }

func TestOrderEarnsPoints(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	box := outbox.New(env.Pool)
	env.Handle(Loyalty(box))

	if err := PlaceOrder(t.Context(), box, Order{ID: "O-1", Customer: "ada", Cents: 4200}); err != nil {
		t.Fatal(err)
	}
	env.Settle()

	env.RequirePublished(1, "order.placed")
	var points int
	err := env.Pool.QueryRow(t.Context(), `select points from members where name = 'ada'`).Scan(&points)
	if err != nil || points != 42 {
		t.Errorf("got %d points, %v; want 42", points, err)
	}
}

func TestBadAddressIsNotRetried(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(Labels(func(context.Context, string, Order) error { return ErrBadAddress }))
	env.Settle() // starts the subscriber

	id := outboxtest.Publish(env, OrderPaid, "O-1", Order{ID: "O-1"})
	env.Settle()

	env.RequireExhausted(env.Copy(id, "labels"), "no such address")
}

func TestOrderIsRefundedIfNothingShips(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	flows := sagatest.RunFlows(t, env, Fulfilment(outbox.New(env.Pool)))

	flows.Start("O-1", Purchase{Cents: 4200})
	sagatest.Reply(flows, "O-1", CollectPayment, "R-1")
	env.Advance(72 * time.Hour)
	flows.Settle()
	sagatest.ReplyToUndo(flows, "O-1", Refund)

	flows.Require("O-1", flow.Undone)
}

func TestContracts(t *testing.T) {
	contracttest.Check(t, "contracts.json", contracttest.Service{
		Name:    "shop",
		Writes:  []contracttest.Writer{OrderPlaced, OrderPaid},
		Handles: []mesh.Subscription{Loyalty(outbox.New(nil))},
	})
}
