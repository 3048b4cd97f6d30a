package guide

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func Revenue(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	fill := outbox.HandleBatch(box, OrderPaid.Subscriber("revenue", mesh.FromOldest),
		func(ctx context.Context, tx pgx.Tx, batch mesh.Batch[Order]) error {
			var ids []string
			var cents []int64
			for _, d := range batch {
				ids = append(ids, d.Data.ID)
				cents = append(cents, d.Data.Cents)
			}
			_, err := tx.Exec(ctx, `insert into revenue
				select * from unnest($1::text[], $2::bigint[])`, ids, cents)
			return err
		})
	empty := outbox.OnReset(box, "revenue", func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `truncate revenue`)
		return err
	})
	return []mesh.Subscription{fill, empty}
}

func PayAndWait(ctx context.Context, box outbox.Client[pgx.Tx], o Order) error {
	var events []outbox.Written
	err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) (err error) {
		events, err = box.Publish(ctx, tx, OrderPaid.New(o.ID, o))
		return err
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	result, err := box.Wait(ctx, events[0].Row.ID, "revenue")
	if err == nil && result.State != outbox.Handled {
		err = fmt.Errorf("the revenue lacks order %s: %s", o.ID, result.State)
	}
	return err
}
