package guide

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Errors of the carrier's client.
var (
	ErrBadAddress  = errors.New("no such address")
	ErrMaintenance = errors.New("closed for maintenance")
)

func Labels(buyLabel func(ctx context.Context, key string, o Order) error) mesh.Subscription {
	return mesh.Handle(OrderPaid.Subscriber("labels", mesh.FromNow),
		func(ctx context.Context, d mesh.Delivery[Order]) error {
			err := buyLabel(ctx, d.PublishedID(), d.Data)
			switch {
			case errors.Is(err, ErrBadAddress):
				return mesh.Permanent(err) // a retry cannot help
			case errors.Is(err, ErrMaintenance):
				return mesh.Postpone(5*time.Minute, err) // costs no attempt
			}
			return err // any other error is retried
		})
}

func Shipping(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, OrderPlaced.Subscriber("shipping", mesh.FromNow),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
			tag, err := tx.Exec(ctx, `insert into parcels
				select order_id from payments where order_id = $1`, d.Data.ID)
			if err == nil && tag.RowsAffected() == 0 {
				return mesh.Postpone(time.Second, errors.New("not paid yet"))
			}
			return err
		})
}

// OrderFailed tells the customer of an order that will not be shipped.
var OrderFailed = mesh.Topic[string]{Type: "order.failed", AggregateType: "order"}

func ShipOrFail(box outbox.Client[pgx.Tx], ship func(context.Context, pgx.Tx, mesh.Delivery[Order]) error) mesh.Subscription {
	shipping := outbox.Handle(box, OrderPaid.Subscriber("shipping", mesh.FromNow), ship)
	return outbox.OnExhausted(shipping,
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte], cause error) error {
			var status string
			err := tx.QueryRow(ctx, `select status from orders where id = $1 for update`, d.AggregateID).Scan(&status)
			switch {
			case err != nil:
				return err
			case status == "cancelled":
				return mesh.Handled("the order was cancelled") // no operator is needed
			case status == "failed":
				return nil // a replay has failed too, and the customer knows
			}
			if _, err := tx.Exec(ctx, `update orders set status = 'failed' where id = $1`, d.AggregateID); err != nil {
				return err
			}
			_, err = box.Publish(ctx, tx, OrderFailed.New(d.AggregateID, "it could not be shipped"))
			return err
		})
}
