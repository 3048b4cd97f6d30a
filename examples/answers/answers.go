// Package answers has the code of docs/reference/examples.md: what a team asks when its second service takes events.
package answers

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// OrderPlaced is declared once, for the shop and its subscribers.
var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

// Placed publishes an order. With the key, a repeated call publishes nothing.
func Placed(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, id string, o Order) error {
	e := OrderPlaced.New(id, o)
	e.IdempotencyKey = mesh.Keyf("order:placed:%s", id)
	_, err := box.Publish(ctx, tx, e)
	return err
}

// Reward gives points for every order, including those placed before this service existed.
func Reward(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
		_, err := tx.Exec(ctx, `insert into points (order_id, points) values ($1, $2)`, d.AggregateID, d.Data.Cents/100)
		return err
	})
}

// Ship waits until the order is paid. That the customer takes his time is no failure.
func Ship(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, OrderPlaced.Subscriber("shipping", mesh.FromNow), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
		var paid bool
		err := tx.QueryRow(ctx, `select exists (select from payments where order_id = $1)`, d.AggregateID).Scan(&paid)
		if err == nil && !paid {
			err = mesh.Postpone(time.Second, errors.New("it is not paid yet"))
		}
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `insert into parcels (order_id) values ($1)`, d.AggregateID)
		return err
	})
}

// An Order of today has an amount in cents. The first version had whole euros.
type (
	Order   struct{ Cents int64 }
	OrderV1 struct{ Euros int64 }
)

// Book understands both forms, so that handlers can be deployed before writers, and old events be replayed.
func Book(book func(ctx context.Context, id string, o Order) error) []mesh.Subscription {
	return []mesh.Subscription{
		mesh.On("booking", "order.placed.v2", func(ctx context.Context, d mesh.Delivery[Order]) error {
			return book(ctx, d.AggregateID, d.Data)
		}),
		mesh.On("booking", "order.placed", func(ctx context.Context, d mesh.Delivery[OrderV1]) error {
			return book(ctx, d.AggregateID, Order{Cents: 100 * d.Data.Euros})
		}),
	}
}
