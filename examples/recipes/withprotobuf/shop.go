// Package withprotobuf publishes and handles an event whose payload is a protobuf message, with database/sql.
package withprotobuf

//go:generate go run github.com/bufbuild/buf/cmd/buf@v1.75.0 generate

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"google.golang.org/protobuf/proto"

	"jetmesh/examples/recipes/withprotobuf/shopv1"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Protobuf serves all topics. It is deterministic, because a repeated idempotency key is compared by the payload's bytes.
var Protobuf = mesh.NewCodec("application/protobuf", proto.MarshalOptions{Deterministic: true}.Marshal, proto.Unmarshal)

// OrderPlaced is published for each order. Its type differs from the JSON recipes', since a topic has one codec.
var OrderPlaced = mesh.Topic[*shopv1.Order]{Type: "order.placed.v2", AggregateType: "order", Codec: Protobuf}

// A Shop takes orders and rewards them.
type Shop struct{ Box outbox.Client[*sql.Tx] }

// New runs database/sql on the pool, which the relay can share.
func New(pool *pgxpool.Pool) Shop { return Shop{outbox.NewSQL(stdlib.OpenDBFromPool(pool))} }

// Place stores an order and publishes it: both or neither.
func (s Shop) Place(ctx context.Context, id, customer string, cents int64) error {
	return s.Box.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, `insert into orders (id, customer, cents) values ($1, $2, $3)`, id, customer, cents); err != nil {
			return err
		}
		_, err := s.Box.Publish(ctx, tx, OrderPlaced.New(id, &shopv1.Order{Id: id, Customer: customer, Cents: cents}))
		return err
	})
}

// Loyalty rewards each order once.
func (s Shop) Loyalty() mesh.Subscription {
	return outbox.Handle(s.Box, OrderPlaced.Subscriber("loyalty", mesh.FromOldest),
		func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[*shopv1.Order]) error {
			_, err := tx.ExecContext(ctx, `insert into rewards (customer, points) values ($1, $2)`, d.Data.Customer, d.Data.Cents/100)
			return err
		})
}
