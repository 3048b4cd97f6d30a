package guide

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type Payment struct{ Cents int64 }

// The shop shares these with the payment service and the depot.
var (
	CollectPayment = flow.Request[Payment, flow.None]{Consumer: "payments", Type: "payment.collect"}
	Refund         = flow.Undo[Payment]{Consumer: "payments", Type: "payment.refund"}
	ParcelShipped  = mesh.Topic[struct{}]{Type: "parcel.shipped", AggregateType: "order"}
)

var Fulfil = flow.Definition[Order]{Name: "fulfil", Steps: []flow.Step[Order]{
	flow.Ask(CollectPayment, func(o Order) Payment { return Payment{o.Cents} }).Within(15 * time.Minute).Undo(Refund),
	flow.Await[Order](ParcelShipped).Within(72 * time.Hour),
}}

func Fulfilment(box outbox.Client[pgx.Tx]) flow.Runner[Order, pgx.Tx] {
	runner := flow.New(box, Fulfil)
	runner.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Order]) error {
		_, err := tx.Exec(ctx, `update orders set status = 'shipped' where id = $1`, f.ID)
		return err
	}
	runner.Undone = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Order]) error {
		_, err := tx.Exec(ctx, `update orders set status = $2 where id = $1`, f.ID, "cancelled: "+f.Cause.Reason)
		return err
	}
	return runner
}

func Checkout(ctx context.Context, box outbox.Client[pgx.Tx], o Order) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `insert into orders (id, customer, cents) values ($1, $2, $3)`, o.ID, o.Customer, o.Cents)
		if err != nil {
			return err
		}
		return Fulfilment(box).Start(ctx, tx, o.ID, o)
	})
}

func Payments(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	collect := flow.Handle(box, CollectPayment,
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) (flow.None, error) {
			if d.Data.Cents > 100_000 {
				return flow.None{}, flow.Refused("over the limit")
			}
			_, err := tx.Exec(ctx, `insert into payments values ($1, $2)`, d.AggregateID, d.Data.Cents)
			return flow.None{}, err
		})
	refund := flow.HandleUndo(box, Refund,
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) error {
			_, err := tx.Exec(ctx, `delete from payments where order_id = $1`, d.AggregateID)
			return err
		})
	return []mesh.Subscription{collect, refund}
}

func CancelOrder(ctx context.Context, box outbox.Client[pgx.Tx], id string) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return Fulfilment(box).Cancel(ctx, tx, id, "the customer asked")
	})
}

// CoolingOff has steps for a flow that may be cancelled only at first.
var CoolingOff = []flow.Step[Order]{
	flow.Sleep[Order](30 * time.Minute),
	flow.NoReturn[Order](),
}
