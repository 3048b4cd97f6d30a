package guide

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func TestOrderThatCannotBeShippedFails(t *testing.T) {
	s := newShop(t)
	var mended atomic.Bool
	var told atomic.Value
	s.Handle(ShipOrFail(s.box, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
		if !mended.Load() {
			return mesh.Permanent(ErrBadAddress)
		}
		_, err := tx.Exec(ctx, `update orders set status = 'shipped' where id = $1`, d.Data.ID)
		return err
	}), mesh.Handle(OrderFailed.Subscriber("mail", mesh.FromNow), func(_ context.Context, d mesh.Delivery[string]) error {
		told.Store(d.AggregateID + ": " + d.Data)
		return nil
	}))
	_, err := s.Pool.Exec(t.Context(), `insert into orders values ('O-1', 'ada', 1, 'placed'), ('O-2', 'bob', 1, 'cancelled')`)
	s.check(err)
	outboxtest.Publish(s.Env, OrderPaid, "O-1", order)
	outboxtest.Publish(s.Env, OrderPaid, "O-2", Order{ID: "O-2"})
	s.Settle()
	const statuses = `select string_agg(status, ' ' order by id) from orders`
	s.want(statuses, "failed cancelled")
	if got := told.Load(); got != "O-1: it could not be shipped" {
		t.Errorf("the customer was told %v", got)
	}
	failed := s.RequireEvent(outbox.Filter{Status: outbox.StatusFailed})
	s.RequireExhausted(failed.ID, "no such address")
	s.RequireDeadLetters(1, "shipping")

	told.Store("nothing")
	s.Replay(failed.ID)
	s.Settle()
	if got := told.Load(); got != "nothing" {
		t.Errorf("after a failed replay, the customer was told %v", got)
	}

	mended.Store(true)
	s.Replay(failed.ID)
	s.Settle()
	s.want(statuses, "shipped cancelled")
}
