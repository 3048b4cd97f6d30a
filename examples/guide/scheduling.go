package guide

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

var PaymentOverdue = mesh.Topic[Order]{Type: "payment.overdue", AggregateType: "order"}

func RemindTomorrow(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, o Order) error {
	e := PaymentOverdue.New(o.ID, o)
	e.NotBefore = time.Now().Add(24 * time.Hour)
	e.IdempotencyKey = mesh.Keyf("overdue:%s", o.ID)
	_, err := box.Publish(ctx, tx, e)
	return err
}

func CancelReminder(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, orderID string) error {
	err := box.Cancel(ctx, tx, mesh.Keyf("overdue:%s", orderID))
	if errors.Is(err, outbox.ErrNotScheduled) {
		return nil // its time has come, or there was none
	}
	return err
}

var ReportDue = mesh.Topic[struct{}]{Type: "report.due", AggregateType: "report"}

func NightlyReport(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return box.Recur(outbox.Recurring{
		Name:  "nightly-report",
		Cron:  "0 3 * * *",
		Zone:  "Europe/Berlin",
		Event: ReportDue.New("sales", struct{}{}),
	})
}

var OrderEdited = mesh.Topic[Order]{Type: "order.edited", AggregateType: "order"}

func AnnounceEdit(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, o Order) error {
	e := OrderEdited.New(o.ID, o)
	e.Debounce = mesh.Debounce{Quiet: 5 * time.Second, AtMost: time.Minute}
	_, err := box.Publish(ctx, tx, e)
	return err
}
