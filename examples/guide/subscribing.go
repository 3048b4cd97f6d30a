package guide

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func Loyalty(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
			_, err := tx.Exec(ctx, `insert into members values ($1, $2) on conflict (name)
				do update set points = members.points + $2`, d.Data.Customer, d.Data.Cents/100)
			return err
		})
}

func Invoicing(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, OrderPaid.Subscriber("invoices", mesh.FromNow),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
			e := PrintInvoice.New(d.Data.ID, d.Data)
			e.IdempotencyKey = "invoice:" + d.Data.ID
			_, err := box.Write(ctx, tx, e)
			return err
		})
}

// A Mailer sends at most one mail for each key.
type Mailer interface {
	Send(ctx context.Context, key, to, text string) error
}

func Confirmations(mailer Mailer) mesh.Subscription {
	return mesh.Handle(OrderPlaced.Subscriber("mail", mesh.FromNow),
		func(ctx context.Context, d mesh.Delivery[Order]) error {
			return mailer.Send(ctx, d.PublishedID(), d.Data.Customer, "Thank you for order "+d.Data.ID)
		})
}

var RenewalDue = mesh.Topic[Order]{Type: "renewal.due", AggregateType: "order"}

func Renewals(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, RenewalDue.Subscriber("renewals", mesh.FromNow),
		func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[Order]) error {
			return PlaceOrder(outbox.Join(ctx), box, d.Data)
		})
}
