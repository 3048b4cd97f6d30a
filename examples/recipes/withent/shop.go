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
type Shop struct{ client *ent.Client }

// New runs ent on the pool, which the relay can share.
func New(pool *pgxpool.Pool) Shop {
	return Shop{ent.NewClient(ent.Driver(entsql.OpenDB(dialect.Postgres, stdlib.OpenDBFromPool(pool))))}
}

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	return s.inTx(ctx, func(tx *ent.Tx) error {
		order, err := tx.Order.Create().SetID(id).SetCustomer(customer).SetCents(cents).Save(ctx)
		if err != nil {
			return err
		}
		return outbox.PublishSQL(ctx, tx, OrderPlaced, order.ID, order)
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return mesh.Subscribe("loyalty", OrderPlaced, mesh.FromOldest, func(ctx context.Context, d mesh.Delivery[*ent.Order]) error {
		return s.inTx(ctx, func(tx *ent.Tx) error {
			if first, err := outbox.FirstDelivery(ctx, tx, d); err != nil || !first {
				return err
			}
			return tx.Reward.Create().SetCustomer(d.Data.Customer).SetPoints(d.Data.Cents / 100).Exec(ctx)
		})
	})
}

// inTx runs do in a transaction, and commits unless do fails.
func (s Shop) inTx(ctx context.Context, do func(*ent.Tx) error) error {
	tx, err := s.client.Tx(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback() // does nothing after Commit
	if err := do(tx); err != nil {
		return err
	}
	return tx.Commit()
}
