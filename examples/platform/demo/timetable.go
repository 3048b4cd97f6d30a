package demo

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/platform/cashier"
	"jetmesh/examples/platform/mall"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// tidyUp says that it is time to look for orders and payments that were left pending.
var tidyUp = mesh.Route[struct{}]{Consumer: "timetable", Type: "timetable.tidy-up", AggregateType: "timetable"}

// timetable is the demo's periodic work: a recurring event, whose handler writes two commands.
func (d *Demo) timetable() []mesh.Subscription {
	box := outbox.New(d.cfg.DB)
	return []mesh.Subscription{
		box.Recur(outbox.Recurring{Name: "tidy-up", Every: max(16*d.cfg.Beat, time.Second), SkipUnsettled: true, Event: tidyUp.New("shop", struct{}{})}),
		outbox.Handle(box, tidyUp, func(ctx context.Context, tx pgx.Tx, e mesh.Delivery[struct{}]) error {
			write := func(consumer, commandType string, payload any) error {
				body, err := json.Marshal(payload)
				if err == nil {
					_, err = command.Write(ctx, box, tx, command.Command{Consumer: consumer, Type: commandType, AggregateType: "timetable", AggregateID: commandType,
						IdempotencyKey: mesh.Keyf("%s:timetable:run:%d", consumer, e.Time.UnixMilli()), Payload: body, MaxAttempts: 5})
				}
				return err
			}
			if err := write("mall", "mall.order.release-expired-pending", mall.Release{}); err != nil {
				return err
			}
			return write("cashier-payment", "cashier.payment.compensate-pending-orders", cashier.Compensation{OlderThanMinutes: 1})
		}),
	}
}
