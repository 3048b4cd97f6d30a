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
type Shop struct{ Box outbox.Client[*gorm.DB] }

// New runs GORM on the pool, which the relay can share.
func New(pool *pgxpool.Pool) (Shop, error) {
	db, err := gorm.Open(postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(pool)}))
	box := outbox.NewORM(
		func(ctx context.Context) (*gorm.DB, error) {
			tx := db.WithContext(ctx).Begin()
			return tx, tx.Error
		},
		func(tx *gorm.DB) outbox.SQLTx { return tx.Statement.ConnPool },
	)
	return Shop{box}, err
}

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	return s.Box.InTx(ctx, func(ctx context.Context, tx *gorm.DB) error {
		order := Order{ID: id, Customer: customer, Cents: cents}
		if err := tx.WithContext(ctx).Create(&order).Error; err != nil {
			return err
		}
		_, err := s.Box.Publish(ctx, tx, OrderPlaced.New(order.ID, order))
		return err
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return outbox.Handle(s.Box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest),
		func(ctx context.Context, tx *gorm.DB, d mesh.Delivery[Order]) error {
			return tx.WithContext(ctx).Create(&Reward{Customer: d.Data.Customer, Points: d.Data.Cents / 100}).Error
		})
}
