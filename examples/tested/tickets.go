// Package tested is a small ticket shop. Its tests show how to use outboxtest and sagatest.
package tested

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/saga"
)

// Tables are the shop's own.
const Tables = `create table ticket (seat text primary key, buyer text not null)`

// A Ticket is the payload of the event ticket.sold.
type Ticket struct{ Seat, Buyer string }

// A Bank charges and refunds at most once for each key.
type Bank interface {
	Charge(ctx context.Context, key, buyer string) error
	Refund(ctx context.Context, key string) error
}

type (
	sale    struct{ saga.AggregateRoot }
	payment struct{ Buyer string }
)

// Actions are the shop's calls to other services.
func Actions(bank Bank) saga.Actions {
	return saga.Actions{saga.Action[*sale, payment, struct{}]{
		Code: "charge",
		Forward: func(ctx context.Context, k saga.Key, _ *sale, p payment) (struct{}, error) {
			return struct{}{}, bank.Charge(ctx, k.String(), p.Buyer)
		},
		Compensate: func(ctx context.Context, k saga.Key, _ payment, _ *struct{}) error {
			return bank.Refund(ctx, k.String())
		},
	}}
}

// Sell charges the buyer and stores the ticket. If the seat is taken, the buyer is refunded.
func Sell(ctx context.Context, x *saga.Executor, t Ticket) error {
	return saga.Execute(ctx, x, saga.Work[*sale]{
		Name: "sell-ticket", Aggregate: &sale{},
		Logic: func(_ context.Context, s *sale) error {
			payload, err := json.Marshal(t)
			s.Require(payment{t.Buyer})
			s.Raise(mesh.Event{Consumer: "mail", Type: "ticket.sold", AggregateType: "seat", AggregateID: t.Seat, Payload: payload})
			return err
		},
		Save: func(ctx context.Context, tx pgx.Tx, _ *sale) error {
			_, err := tx.Exec(ctx, `insert into ticket (seat, buyer) values ($1, $2)`, t.Seat, t.Buyer)
			return err
		},
	})
}

// Mail sends each sold ticket to its buyer.
func Mail(send func(Ticket) error) mesh.Subscription {
	return mesh.Handle(mesh.Route[Ticket]{Consumer: "mail", Type: "ticket.sold"}, func(_ context.Context, d mesh.Delivery[Ticket]) error { return send(d.Data) })
}
