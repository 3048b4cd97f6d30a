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
	return []mesh.Subscription{placed, paid}
}
