package guide

import (
	"context"
	"testing"
)

func TestCancelledOrderIsRefundedWithItsKey(t *testing.T) {
	s := newShop(t)
	s.check(PlaceOrder(t.Context(), s.box, order))
	s.commit(CancelAndRefund, order)
	s.commit(CancelAndRefund, order)
	s.Settle()
	s.Go(func(ctx context.Context) error {
		return RunRefunds(ctx, s.NATSURL, func(ctx context.Context, key string, cents int64) error {
			_, err := s.Pool.Exec(ctx, `insert into payments values ($1, $2)`, key, -cents)
			return err
		})
	})
	s.await(`select string_agg(order_id || ' ' || cents, ', ') from payments`, "refund:O-1 -4200")
	s.want(`select status from orders`, "cancelled")
}
