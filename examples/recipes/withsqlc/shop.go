// Package withsqlc publishes and handles an event in the transactions of sqlc's queries, generated for pgx.
package withsqlc

//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/recipes/withsqlc/db"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// OrderPlaced is published for each order.
var OrderPlaced = mesh.Topic[db.Order]{Type: "order.placed", AggregateType: "order"}

// A Shop takes orders and rewards them.
type Shop struct{ Box outbox.Client[pgx.Tx] }

// New makes a shop on the pool, which the relay can share.
func New(pool *pgxpool.Pool) Shop { return Shop{outbox.New(pool)} }

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	return s.Box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		order, err := db.New(tx).CreateOrder(ctx, db.CreateOrderParams{ID: id, Customer: customer, Cents: cents})
		if err != nil {
			return err
		}
		_, err = s.Box.Publish(ctx, tx, OrderPlaced.New(order.ID, order))
		return err
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return outbox.Handle(s.Box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[db.Order]) error {
			return db.New(tx).CreateReward(ctx, db.CreateRewardParams{Customer: d.Data.Customer, Points: d.Data.Cents / 100})
		})
}
