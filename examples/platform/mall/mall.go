// Package mall is a shop: customers order, pay or forget to pay, and send goods back.
//
//	order       pending ──▶ paid                      after-sale  requested ──▶ approved ──▶ returned ──▶ refunded
//	              │ ▲                                                │ ▲  └──────────┴──▶ closed
//	              ▼ │                                                ▼ │
//	            cancelled                                          rejected
//
// Each change of a status commits together with a published event. The mall does not know who subscribes.
package mall

import (
	"context"
	_ "embed"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/bridge"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Tables is the migration. It may run again.
//
//go:embed tables.sql
var Tables string

var (
	// ErrStatus: the order or after-sale has a status that does not allow this.
	ErrStatus = errors.New("mall: its status does not allow this")
	// ErrOutOfStock: fewer are left than were ordered.
	ErrOutOfStock = errors.New("mall: out of stock")
)

// A Service is the mall. Set its fields before it is used.
type Service struct {
	DB            *pgxpool.Pool
	PaymentWindow time.Duration  // an order that is not paid by then expires; default 30 min
	ReleaseBatch  int            // expired orders that one command releases; default 100
	Zone          *time.Location // of local times in commands; default UTC
	// Refund gives the customer his money back, in the transaction that notes it.
	Refund func(ctx context.Context, tx pgx.Tx, a AfterSale) error

	OnOrder     bridge.Listeners[OrderStatusChanged]
	OnAfterSale bridge.Listeners[AfterSaleStatusChanged]
}

// Subscriptions are the bridges: they tell the listeners of what happened, a replay included.
func (s *Service) Subscriptions() []mesh.Subscription {
	return []mesh.Subscription{
		outbox.Handle(outbox.New(s.DB), OrderTopic.Subscriber("mall-order-status", mesh.FromOldest), s.OnOrder.Tell),
		outbox.Handle(outbox.New(s.DB), AfterSaleTopic.Subscriber("mall-after-sale-status", mesh.FromOldest), s.OnAfterSale.Tell),
	}
}

// AddProduct puts a product on sale, or adds to what is there of it.
func (s *Service) AddProduct(ctx context.Context, id string, cents, stock int64) error {
	_, err := s.DB.Exec(ctx, `
		insert into mall.product as p (id, cents, stock, supplied) values ($1, $2, $3, $3)
		on conflict (id) do update set cents = excluded.cents, stock = p.stock + excluded.stock, supplied = p.supplied + excluded.stock`, id, cents, stock)
	return err
}

// take takes products out of the stock, or puts them back if count is negative.
func take(ctx context.Context, tx pgx.Tx, product string, count int64) error {
	tag, err := tx.Exec(ctx, `update mall.product set stock = stock - $2 where id = $1 and stock >= $2`, product, count)
	if err == nil && tag.RowsAffected() == 0 {
		err = ErrOutOfStock
	}
	return err
}
