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
type Shop struct{ Box outbox.Client[bun.Tx] }

// New runs bun on the pool, which the relay can share.
func New(pool *pgxpool.Pool) Shop {
	db := bun.NewDB(stdlib.OpenDBFromPool(pool), pgdialect.New())
	box := outbox.NewORM(
		func(ctx context.Context) (bun.Tx, error) { return db.BeginTx(ctx, nil) },
		func(tx bun.Tx) outbox.SQLTx { return tx },
	)
	return Shop{box}
}

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	return s.Box.InTx(ctx, func(ctx context.Context, tx bun.Tx) error {
		order := Order{ID: id, Customer: customer, Cents: cents}
		if _, err := tx.NewInsert().Model(&order).Exec(ctx); err != nil {
			return err
		}
		_, err := s.Box.Publish(ctx, tx, OrderPlaced.New(order.ID, order))
		return err
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return outbox.Handle(s.Box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest),
		func(ctx context.Context, tx bun.Tx, d mesh.Delivery[Order]) error {
			_, err := tx.NewInsert().Model(&Reward{Customer: d.Data.Customer, Points: d.Data.Cents / 100}).Exec(ctx)
			return err
		})
}
