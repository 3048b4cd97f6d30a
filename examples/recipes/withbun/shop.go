// Package withbun publishes and handles an event in bun's transactions.
package withbun

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An Order is a row of table orders, and the payload of [OrderPlaced].
type Order struct {
	ID       string `bun:",pk" json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

// A Reward is a row of table rewards.
type Reward struct {
	ID       int64 `bun:",pk,autoincrement"`
	Customer string
	Points   int64
}

// OrderPlaced is published for each order.
var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

// A Shop takes orders and rewards them.
type Shop struct{ db *bun.DB }

// New runs bun on the pool, which the relay can share.
func New(pool *pgxpool.Pool) Shop {
	return Shop{bun.NewDB(stdlib.OpenDBFromPool(pool), pgdialect.New())}
}

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	order := Order{ID: id, Customer: customer, Cents: cents}
	return s.db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
		if _, err := tx.NewInsert().Model(&order).Exec(ctx); err != nil {
			return err
		}
		return outbox.PublishSQL(ctx, tx, OrderPlaced, order.ID, order)
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return mesh.Subscribe("loyalty", OrderPlaced, mesh.FromOldest, func(ctx context.Context, d mesh.Delivery[Order]) error {
		return s.db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
			if first, err := outbox.FirstDelivery(ctx, tx, d); err != nil || !first {
				return err
			}
			_, err := tx.NewInsert().Model(&Reward{Customer: d.Data.Customer, Points: d.Data.Cents / 100}).Exec(ctx)
			return err
		})
	})
}
