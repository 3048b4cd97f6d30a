package guide

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

type Order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

func PlaceOrder(ctx context.Context, box outbox.Client[pgx.Tx], o Order) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `insert into orders values ($1, $2, $3)`, o.ID, o.Customer, o.Cents)
		if err != nil {
			return err
		}
		_, err = box.Publish(ctx, tx, OrderPlaced.New(o.ID, o))
		return err
	})
}

var OrderPaid = mesh.Topic[Order]{Type: "order.paid", AggregateType: "order"}

// AnnouncePayment may be called any number of times for an order. Subscribers get one event.
func AnnouncePayment(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, o Order) error {
	e := OrderPaid.New(o.ID, o)
	e.IdempotencyKey = mesh.Keyf("order-paid:%s", o.ID)
	_, err := box.Publish(ctx, tx, e)
	return err
}

var PrintInvoice = mesh.Route[Order]{Consumer: "printer", Type: "invoice.print", AggregateType: "order"}

func RequestInvoice(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, o Order) error {
	_, err := box.Write(ctx, tx, PrintInvoice.New(o.ID, o))
	return err
}
