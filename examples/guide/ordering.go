package guide

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func OrderView(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	placed := outbox.Handle(box, OrderPlaced.Subscriber("order-view", mesh.FromOldest),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
			_, err := tx.Exec(ctx, `insert into order_view values ($1, $2)`, d.Data.ID, d.Data.Customer)
			return err
		})
	paid := outbox.Handle(box, OrderPaid.Subscriber("order-view", mesh.FromOldest),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
			_, err := tx.Exec(ctx, `update order_view set status = 'paid' where id = $1`, d.Data.ID)
			return err
		})
	placed.Ordered = true // for both handlers, since they have one name
	placed.HoldOnFailure = true
	return []mesh.Subscription{placed, paid}
}

func PayOrder(ctx context.Context, box outbox.Client[pgx.Tx], id string) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		o := Order{ID: id}
		// The update locks the order's row until the commit.
		err := tx.QueryRow(ctx, `update orders set status = 'paid' where id = $1
			returning customer, cents`, id).Scan(&o.Customer, &o.Cents)
		if err != nil {
			return err
		}
		_, err = box.Publish(ctx, tx, OrderPaid.New(id, o))
		return err
	})
}
