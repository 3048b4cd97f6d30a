package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/bridge"
	"jetmesh/examples/platform/cashier"
	"jetmesh/examples/platform/forum"
	"jetmesh/examples/platform/mall"
	"jetmesh/examples/platform/web3"
	"jetmesh/saga/command"
)

// clerks works through what customers left, some of each kind at a time.
func (d *Demo) clerks(r *rand.Rand) func(context.Context) error {
	return func(ctx context.Context) error {
		return errors.Join(d.afterSales(ctx, r), d.reviews(ctx), d.reports(ctx, r), d.latePayment(ctx, r))
	}
}

// each calls fn with what a query finds: an id and a status.
func (d *Demo) each(ctx context.Context, query string, fn func(id, status string) error) error {
	rows, _ := d.cfg.DB.Query(ctx, query)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ ID, Status string }])
	for _, one := range all {
		err = errors.Join(err, fn(one.ID, one.Status))
	}
	return err
}

func (d *Demo) afterSales(ctx context.Context, r *rand.Rand) error {
	return d.each(ctx, `select id, status from mall.after_sale where status in ('requested', 'approved', 'returned') order by updated_at limit 3`, func(id, status string) error {
		step := map[string]mall.Step{"requested": mall.Approve, "approved": mall.Receive, "returned": mall.Refund}[status]
		if n := r.IntN(10); status == "requested" && n < 2 {
			step = mall.Reject
		} else if status == "approved" && n < 1 {
			step = mall.Close // never came
		}
		return but(d.Mall.Advance(ctx, id, step, "checked", ""), mall.ErrStatus)
	})
}

func (d *Demo) reviews(ctx context.Context) error {
	return d.each(ctx, `select id, status from web3.review where status = 'pending' limit 3`, func(id, _ string) error {
		for range 2 { // two reviewers at one desk
			if _, err := d.Web3.Approve(ctx, id, "grace"); err != nil {
				return but(err, web3.ErrRefused)
			}
		}
		return nil
	})
}

// reports decides. What breaks the rules is hidden by a command.
func (d *Demo) reports(ctx context.Context, r *rand.Rand) error {
	return d.each(ctx, `select id, target_id from forum.report where status = 'pending' limit 3`, func(id, comment string) error {
		status := pick(r, []string{forum.Accepted, forum.Accepted, forum.Rejected})
		if err := d.Forum.Decide(ctx, forum.Decision{ReportID: id, Status: status, OperatorID: "moderator-1", Reason: "rule-3"}); err != nil || status == forum.Rejected {
			return err
		}
		return d.hide(ctx, comment)
	})
}

// hide enqueues the command that hides a comment.
func (d *Demo) hide(ctx context.Context, comment string) error {
	var version int64
	if err := d.cfg.DB.QueryRow(ctx, `select version from blog.comment where id = $1`, comment).Scan(&version); err != nil {
		return err
	}
	_, err := d.commands.Enqueue(ctx, bridge.UpdateStatus("blog.comment.update-status", "blog-comment", comment, blog.Published, blog.Hidden, version))
	return err
}

// latePayment: a customer pays for an order that has expired. The money goes to his balance.
func (d *Demo) latePayment(ctx context.Context, r *rand.Rand) error {
	if r.IntN(5) > 0 {
		return nil
	}
	rows, _ := d.cfg.DB.Query(ctx, `
		select p.id, out_trade_no, business_id, p.user_id, p.provider, amount, currency, p.status
		from cashier.payment_order p join mall.orders o on o.id = business_id where p.status = 'pending' and o.status = 'cancelled' limit 1`)
	late, err := pgx.CollectRows(rows, pgx.RowToStructByPos[cashier.Order])
	if err != nil || len(late) == 0 {
		return err
	}
	return d.payAndTell(ctx, late[0])
}

// enqueue writes a command. A repeat within the same second returns the same command.
// Its attempts outlast an outage of the script, however short its random backoffs are.
func (d *Demo) enqueue(ctx context.Context, consumer, commandType string, payload any) error {
	body, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	_, err = d.commands.Enqueue(ctx, command.Command{Consumer: consumer, Type: commandType, AggregateType: "timetable", AggregateID: commandType,
		IdempotencyKey: fmt.Sprintf("%s:timetable:run:%d", consumer, time.Now().Unix()), Payload: body, MaxAttempts: 100})
	return err
}
