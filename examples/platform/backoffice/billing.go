package backoffice

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/platform/mall"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The topics that billing publishes.
var (
	InvoiceIssued    = mesh.Topic[Invoice]{Type: "billing.invoice.issued", AggregateType: "invoice"}
	CreditNoteIssued = mesh.Topic[Invoice]{Type: "billing.credit-note.issued", AggregateType: "invoice"}
	PostageBooked    = mesh.Topic[Parcel]{Type: "billing.postage.booked", AggregateType: "invoice"}
)

// An Invoice is the bill for an order, or the credit note for its return.
type Invoice struct {
	Number  string `json:"number"`
	OrderID string `json:"orderId"`
	UserID  string `json:"userId"`
}

// Billing returns the subscriptions of the service that bills orders, credits returns and books postage.
func Billing(s Store) []mesh.Subscription {
	invoices := outbox.Handle(s.box(), mall.OrderTopic.Subscriber("billing", mesh.FromNow), s.bill)
	credits := outbox.Handle(s.box(), mall.AfterSaleTopic.Subscriber("billing", mesh.FromNow), s.credit)
	postage := outbox.Handle(s.box(), ParcelShipped.Subscriber("postage", mesh.FromOldest), s.bookPostage)
	invoices.Title = "issues invoices"
	credits.Title = "issues invoices"
	postage.Title = "books the carrier's fees"
	return []mesh.Subscription{invoices, credits, postage}
}

func (s Store) bill(ctx context.Context, tx pgx.Tx, d mesh.Delivery[mall.OrderStatusChanged]) error {
	o := d.Data
	if o.CurrentStatus != mall.Paid {
		return nil
	}
	if err := work(ctx, 30*time.Millisecond); err != nil {
		return err
	}
	return s.publish(ctx, tx, InvoiceIssued.New(o.OrderID, Invoice{"I-" + o.OrderNo, o.OrderID, o.UserID}))
}

func (s Store) credit(ctx context.Context, tx pgx.Tx, d mesh.Delivery[mall.AfterSaleStatusChanged]) error {
	a := d.Data
	if a.CurrentStatus != "refunded" {
		return nil
	}
	note := Invoice{"C-" + a.AfterSaleNo, a.OrderID, a.UserID}
	return s.publish(ctx, tx, CreditNoteIssued.New(a.OrderID, note))
}

func (s Store) bookPostage(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Parcel]) error {
	return s.publish(ctx, tx, PostageBooked.New(d.Data.OrderID, d.Data))
}
