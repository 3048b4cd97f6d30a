// Package withgorm publishes and handles an event in GORM's transactions.
package withgorm

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An Order is a row of table orders, and the payload of [OrderPlaced].
type Order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

// A Reward is a row of table rewards.
type Reward struct {
	ID       int64
	Customer string
	Points   int64
}

// OrderPlaced is published for each order.
var OrderPlaced = mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

// A Shop takes orders and rewards them.
type Shop struct{ db *gorm.DB }

// New runs GORM on the pool, which the relay can share.
func New(pool *pgxpool.Pool) (Shop, error) {
	db, err := gorm.Open(postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(pool)}))
	return Shop{db}, err
}

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	order := Order{ID: id, Customer: customer, Cents: cents}
	return s.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(&order).Error; err != nil {
			return err
		}
		return outbox.PublishSQL(ctx, tx.Statement.ConnPool, OrderPlaced, order.ID, order)
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return mesh.Subscribe("loyalty", OrderPlaced, mesh.FromOldest, func(ctx context.Context, d mesh.Delivery[Order]) error {
		return s.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			if first, err := outbox.FirstDelivery(ctx, tx.Statement.ConnPool, d); err != nil || !first {
				return err
			}
			return tx.Create(&Reward{Customer: d.Data.Customer, Points: d.Data.Cents / 100}).Error
		})
	})
}
