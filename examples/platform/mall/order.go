package mall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// States of an order.
const (
	Pending   = "pending" // for the customer to pay
	Paid      = "paid"
	Cancelled = "cancelled"
)

// An Order is one product for one customer.
type Order struct {
	ID                 string
	OrderNo            string // the customer's request, an idempotency key
	UserID             string
	ProductID          string
	Quantity, Cents    int64 // Cents is the total
	Status             string
	PaymentStatus      string
	PaymentTransaction string
	Provider, Gateway  string
	Version            int64
	UpdatedAt          time.Time
}

const orderColumns = `id, order_no, user_id, product_id, quantity, cents, status, payment_status, payment_transaction, provider, gateway, version, updated_at`

// OrderTopic is published with each change of an order's status.
var OrderTopic = mesh.Topic[OrderStatusChanged]{Type: "mall.order.status-changed", AggregateType: "mall-order"}

// OrderStatusChanged is the event.
type OrderStatusChanged struct {
	OrderID            string    `json:"orderId"`
	OrderNo            string    `json:"orderNo"`
	UserID             string    `json:"userId"`
	PreviousStatus     string    `json:"previousStatus"`
	CurrentStatus      string    `json:"currentStatus"`
	Reason             string    `json:"reason"`
	PaymentStatus      string    `json:"paymentStatus"`
	PaymentTransaction string    `json:"paymentTransaction"`
	Provider           string    `json:"provider"`
	Gateway            string    `json:"gateway"`
	Version            int64     `json:"version"` // of the order, after the change
	OccurredAt         time.Time `json:"occurredAt"`
}

// Place takes goods out of the stock for a customer. A number that was placed before gives back that order.
func (s *Service) Place(ctx context.Context, orderNo, user, product string, quantity int64) (o Order, err error) {
	if err := mesh.ValidateKey(orderNo); err != nil {
		return o, fmt.Errorf("mall: order number: %w", err)
	}
	err = outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `
			insert into mall.orders (order_no, user_id, product_id, quantity, cents, expires_at)
			select $1, $2, id, $4, $4 * cents, now() + $5 from mall.product where id = $3
			on conflict (order_no) do nothing`, orderNo, user, product, quantity, s.paymentWindow())
		if err == nil && tag.RowsAffected() == 1 {
			err = take(ctx, tx, product, quantity)
		}
		if err != nil {
			return err
		}
		rows, _ := tx.Query(ctx, `select `+orderColumns+` from mall.orders where order_no = $1`, orderNo)
		if o, err = pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Order]); err != nil {
			return fmt.Errorf("mall: product %s: %w", product, err)
		}
		return nil
	})
	return o, err
}

// A Payment is what the cashier says about a paid order.
type Payment struct {
	Reason            string // "payment-success", or "payment-sync" if the provider was asked
	Transaction       string
	Provider, Gateway string
}

// Pay notes in the cashier's transaction that an order is paid. If it was cancelled or paid otherwise meanwhile, Pay returns [ErrStatus], and
// tx remains usable.
func (s *Service) Pay(ctx context.Context, tx pgx.Tx, id string, p Payment) error {
	o, err := lock(ctx, tx, id)
	if err != nil {
		return err
	}
	if o.Status == Paid && o.PaymentTransaction != p.Transaction {
		return ErrStatus
	}
	o.PaymentStatus = "success"
	o.PaymentTransaction = p.Transaction
	o.Provider = p.Provider
	o.Gateway = p.Gateway
	_, err = s.change(ctx, tx, o, Pending, Paid, p.Reason)
	return err
}

// Cancel gives up an order that is not paid. The reason is a code such as "customer"; free text works too.
func (s *Service) Cancel(ctx context.Context, id, reason string) error {
	return s.locked(ctx, id, func(tx pgx.Tx, o Order) error { return s.restock(ctx, tx, o, Pending, Cancelled, reason, -1) })
}

// Reopen lets the customer pay a cancelled order after all.
func (s *Service) Reopen(ctx context.Context, id, reason string) error {
	return s.locked(ctx, id, func(tx pgx.Tx, o Order) error { return s.restock(ctx, tx, o, Cancelled, Pending, reason, 1) })
}

// ReleaseExpired cancels up to limit orders that nobody has paid and that expired before a time, and returns their number. Zero values
// mean now and ReleaseBatch.
func (s *Service) ReleaseExpired(ctx context.Context, before time.Time, limit int) (released int, err error) {
	if before.IsZero() {
		before = time.Now()
	}
	rows, _ := s.DB.Query(ctx, `
		select `+orderColumns+` from mall.orders where status = 'pending' and expires_at < least($1, now())
		order by expires_at limit $2`, before, cmp.Or(limit, s.ReleaseBatch, 100))
	expired, err := pgx.CollectRows(rows, pgx.RowToStructByName[Order])
	if err != nil {
		return 0, err
	}
	for _, seen := range expired {
		err := s.locked(ctx, seen.ID, func(tx pgx.Tx, o Order) error {
			if o.Version != seen.Version {
				return ErrStatus
			}
			return s.restock(ctx, tx, o, Pending, Cancelled, "expired", -1)
		})
		switch {
		case err == nil:
			released++
		case !errors.Is(err, ErrStatus): // as one that was paid at the last moment
			return released, err
		}
	}
	return released, nil
}

// locked runs fn in a transaction that nobody else can change the order in.
func (s *Service) locked(ctx context.Context, id string, fn func(tx pgx.Tx, o Order) error) error {
	return outbox.New(s.DB).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		o, err := lock(ctx, tx, id)
		if err != nil {
			return err
		}
		return fn(tx, o)
	})
}

func lock(ctx context.Context, tx pgx.Tx, id string) (Order, error) {
	rows, _ := tx.Query(ctx, `select `+orderColumns+` from mall.orders where id = $1 for update`, id)
	o, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[Order])
	if err != nil {
		err = fmt.Errorf("mall: order %s: %w", id, err)
	}
	return o, err
}

// restock changes an order's status and takes its goods out of the stock (sign 1) or puts them back (-1).
func (s *Service) restock(ctx context.Context, tx pgx.Tx, o Order, from, to, reason string, sign int64) error {
	changed, err := s.change(ctx, tx, o, from, to, reason)
	if err != nil || !changed {
		return err
	}
	return take(ctx, tx, o.ProductID, sign*o.Quantity)
}

// change takes an order from one status to another and writes the event. If it has the new status already, nothing happens.
func (s *Service) change(ctx context.Context, tx pgx.Tx, o Order, from, to, reason string) (changed bool, err error) {
	if o.Status == to {
		return false, nil
	}
	if o.Status != from {
		return false, ErrStatus
	}
	err = tx.QueryRow(ctx, `
		update mall.orders set status = $2, payment_status = $3, payment_transaction = $4, provider = $5, gateway = $6,
			expires_at = case when $2 = 'pending' then now() + $7 else expires_at end, version = version + 1, updated_at = now()
		where id = $1 returning version, updated_at`,
		o.ID, to, o.PaymentStatus, o.PaymentTransaction, o.Provider, o.Gateway, s.paymentWindow()).Scan(&o.Version, &o.UpdatedAt)
	if err != nil {
		return false, err
	}
	e := OrderTopic.New(o.ID, OrderStatusChanged{
		OrderID: o.ID, OrderNo: o.OrderNo, UserID: o.UserID, PreviousStatus: from, CurrentStatus: to, Reason: reason,
		PaymentStatus: o.PaymentStatus, PaymentTransaction: o.PaymentTransaction, Provider: o.Provider, Gateway: o.Gateway,
		Version: o.Version, OccurredAt: o.UpdatedAt,
	})
	// The version tells the second cancellation from the first.
	e.IdempotencyKey = mesh.Keyf("mall-order:status:%s:%s:%s:%s:v%d", o.ID, from, to, reason, o.Version)
	e.Headers = map[string]string{"sourceType": "mall.order.status", "orderNo": o.OrderNo}
	_, err = box.Publish(ctx, tx, e)
	return true, err
}

func (s *Service) paymentWindow() time.Duration { return cmp.Or(s.PaymentWindow, 30*time.Minute) }
