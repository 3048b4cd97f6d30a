package guide

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

var InvoiceDue = mesh.Topic[struct{}]{Type: "invoice.due", AggregateType: "customer"}

func StartBilling(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, customer, zone string) error {
	e := InvoiceDue.New(customer, struct{}{})
	e.Headers = map[string]string{"tenant": customer}
	return box.SetRecurring(ctx, tx, outbox.Recurring{
		Name: "invoice:" + customer, Cron: "0 6 1 * *", Zone: zone, Missed: outbox.MissedAll, Event: e,
	})
}

func StopBilling(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, customer string) error {
	_, err := box.RemoveRecurring(ctx, tx, "invoice:"+customer)
	return err
}
