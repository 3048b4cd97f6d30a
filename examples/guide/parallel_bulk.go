package guide

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type Fee struct{ Job, Seller string }

var (
	ChargeFees = flow.Request[flow.None, Outcome]{Consumer: "fees", Type: "fees.charge"}
	ChargeFee  = mesh.Route[Fee]{Consumer: "fees", Type: "fee.charge", AggregateType: "fee"}
)

var MonthEnd = flow.Definition[Outcome]{Name: "month-end", Steps: []flow.Step[Outcome]{
	flow.NoReturn[Outcome](),
	flow.Ask(ChargeFees, func(Outcome) flow.None { return flow.None{} }).
		Apply(func(kept *Outcome, reply Outcome) { *kept = reply }).Within(24 * time.Hour),
}}

func Fees(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	all := flow.Handle(box, ChargeFees,
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[flow.None]) (none Outcome, err error) {
			caller, err := flow.CallerOf(d)
			if err != nil {
				return none, err
			}
			var sellers []string
			if err := tx.QueryRow(ctx, `select array(select name from sellers)`).Scan(&sellers); err != nil {
				return none, err
			}
			for _, seller := range sellers {
				fee := ChargeFee.New(d.AggregateID+"/"+seller, Fee{caller.Key, seller})
				if err := writeOnce(ctx, box, tx, fee); err != nil {
					return none, err
				}
			}
			if err := openJob(ctx, box, tx, caller, sellers); err != nil {
				return none, err
			}
			return none, flow.ErrReplyLater
		})
	each := outbox.Handle(box, ChargeFee, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Fee]) error {
		tag, err := tx.Exec(ctx, `update sellers set balance = balance - 500
			where name = $1 and balance >= 500`, d.Data.Seller)
		if err != nil {
			return err
		}
		return endItem(ctx, box, tx, d.Data.Job, d.Data.Seller, tag.RowsAffected() == 1)
	})
	return []mesh.Subscription{all, each}
}
