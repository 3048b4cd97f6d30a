package flow_test

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type (
	Order struct {
		Cents   int
		Receipt string
	}
	Payment struct{ Cents int }
	Parcel  struct{}
)

// The shop and the payment service share these declarations.
var (
	CollectPayment = flow.Request[Payment, string]{Consumer: "payments", Type: "payment.collect"}
	Refund         = flow.Undo[Payment]{Consumer: "payments", Type: "payment.refund"}
	ParcelShipped  = mesh.Topic[Parcel]{Type: "parcel.shipped", AggregateType: "order"}
)

var CreateOrder = flow.Definition[Order]{Name: "create-order", Steps: []flow.Step[Order]{
	flow.Ask(CollectPayment, func(o Order) Payment { return Payment{o.Cents} }).Within(15 * time.Minute).Undo(Refund).
		Apply(func(o *Order, receipt string) { o.Receipt = receipt }),
	flow.Await[Order](ParcelShipped).Within(72 * time.Hour),
}}

func setStatus(ctx context.Context, tx pgx.Tx, f flow.Flow[Order]) error {
	_, err := tx.Exec(ctx, `update orders set status = $2 where id = $1`, f.ID, f.State)
	return err
}

func Example() {
	var (
		ctx            context.Context
		m              *mesh.Mesh
		shop, payments *pgxpool.Pool
	)
	// In the shop:
	box := outbox.New(shop)
	orders := flow.New(box, CreateOrder)
	orders.Done, orders.Undone = setStatus, setStatus
	m.Handle(orders.Subscription())
	err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `insert into orders values ('O-1', 'created')`); err != nil {
			return err
		}
		return orders.Start(ctx, tx, "O-1", Order{Cents: 1290})
	})
	if err != nil {
		panic(err)
	}

	// In the payment service:
	box = outbox.New(payments)
	m.Handle(flow.Handle(box, CollectPayment, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) (string, error) {
		if d.Data.Cents > 100_000 {
			return "", flow.Refused("over the limit")
		}
		_, err := tx.Exec(ctx, `insert into payments values ($1, $2)`, d.AggregateID, d.Data.Cents)
		return "receipt-" + d.AggregateID, err
	}), flow.HandleUndo(box, Refund, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) error {
		_, err := tx.Exec(ctx, `delete from payments where order_id = $1`, d.AggregateID)
		return err
	}))
}
