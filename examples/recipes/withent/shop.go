// Package withent publishes and handles an event in ent's transactions. The client needs the feature sql/execquery.
package withent

//go:generate go tool ent generate --feature sql/execquery ./ent/schema

import (
	"context"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/examples/recipes/withent/ent"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// OrderPlaced is published for each order.
var OrderPlaced = mesh.Topic[*ent.Order]{Type: "order.placed", AggregateType: "order"}

// A Shop takes orders and rewards them.
type Shop struct{ Box outbox.Client[*ent.Tx] }

// New runs ent on the pool, which the relay can share.
func New(pool *pgxpool.Pool) Shop {
	client := ent.NewClient(ent.Driver(entsql.OpenDB(dialect.Postgres, stdlib.OpenDBFromPool(pool))))
	box := outbox.NewORM(client.Tx, func(tx *ent.Tx) outbox.SQLTx { return tx })
	return Shop{box}
}

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	return s.Box.InTx(ctx, func(ctx context.Context, tx *ent.Tx) error {
		order, err := tx.Order.Create().SetID(id).SetCustomer(customer).SetCents(cents).Save(ctx)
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
		func(ctx context.Context, tx *ent.Tx, d mesh.Delivery[*ent.Order]) error {
			return tx.Reward.Create().SetCustomer(d.Data.Customer).SetPoints(d.Data.Cents / 100).Exec(ctx)
		})
}
