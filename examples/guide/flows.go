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

// A Purchase is what the flow remembers between its steps.
type Purchase struct {
	Cents   int64
	Receipt string
}

// The shop shares these with the payment service and the depot.
var (
	CollectPayment = flow.Request[Payment, string]{Consumer: "payments", Type: "payment.collect"}
	Refund         = flow.Undo[Payment]{Consumer: "payments", Type: "payment.refund"}
	ParcelShipped  = mesh.Topic[struct{}]{Type: "parcel.shipped", AggregateType: "order"}
)

var Fulfil = flow.Definition[Purchase]{Name: "fulfil", Steps: []flow.Step[Purchase]{
	flow.Ask(CollectPayment, func(p Purchase) Payment { return Payment{p.Cents} }).
		Apply(func(p *Purchase, receipt string) { p.Receipt = receipt }).
		Within(15 * time.Minute).Undo(Refund),
	flow.Await[Purchase](ParcelShipped).Within(72 * time.Hour),
}}

func Fulfilment(box outbox.Client[pgx.Tx]) flow.Runner[Purchase, pgx.Tx] {
	runner := flow.New(box, Fulfil)
	runner.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Purchase]) error {
		_, err := tx.Exec(ctx, `update orders set status = 'shipped', receipt = $2
			where id = $1`, f.ID, f.Data.Receipt)
		return err
	}
	runner.Undone = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Purchase]) error {
		status := "cancelled: " + f.Cause.Reason
		_, err := tx.Exec(ctx, `update orders set status = $2 where id = $1`, f.ID, status)
		return err
	}
	return runner
}

func Checkout(ctx context.Context, box outbox.Client[pgx.Tx], o Order) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `insert into orders values ($1, $2, $3)`, o.ID, o.Customer, o.Cents)
		if err != nil {
			return err
		}
		return Fulfilment(box).Start(ctx, tx, o.ID, Purchase{Cents: o.Cents})
	})
}

func Payments(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	collect := flow.Handle(box, CollectPayment,
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Payment]) (string, error) {
			if d.Data.Cents > 100_000 {
				return "", flow.Refused("over the limit")
			}
			_, err := tx.Exec(ctx, `insert into payments values ($1, $2)`, d.AggregateID, d.Data.Cents)
			return "R-" + d.AggregateID, err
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
var CoolingOff = []flow.Step[Purchase]{
	flow.Sleep[Purchase](30 * time.Minute),
	flow.NoReturn[Purchase](),
}

// A customer's own transfer is paid or declined.
var (
	Paid     = mesh.Topic[Payment]{Type: "transfer.paid", AggregateType: "order"}
	Declined = mesh.Topic[Payment]{Type: "transfer.declined", AggregateType: "order"}
)

// Prepaid returns a runner whose flows wait for a transfer.
func Prepaid(box outbox.Client[pgx.Tx], giveBack func(context.Context, pgx.Tx, mesh.Event) error) flow.Runner[Purchase, pgx.Tx] {
	refuse := func(Purchase, Payment) error { return flow.Refused("declined") }
	runner := flow.New(box, flow.Definition[Purchase]{Name: "prepaid", Steps: []flow.Step[Purchase]{
		flow.Await[Purchase](Paid).Or(flow.Await[Purchase](Declined).Check(refuse)).UndoInLate(),
	}})
	runner.Late = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Purchase], late flow.Late) error {
		if late.Event.Type == Paid.Type {
			return giveBack(ctx, tx, late.Event)
		}
		return nil
	}
	return runner
}
