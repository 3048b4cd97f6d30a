// Package shop takes orders, each of which reserves stock, charges a card and books a parcel at other services: a saga.
//
// Read order.go for what an order asks of others, actions.go for how that is done and undone, and this file for the saga.
package shop

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/saga"
)

// Services are the base URLs of those that the shop calls.
type Services struct{ Stock, Cards, Shipping string }

// A Shop takes orders. Its Run undoes the sagas of crashed processes.
type Shop struct{ *saga.Executor }

// Prepare creates the shop's table.
func Prepare(ctx context.Context, db *pgxpool.Pool) error {
	if _, err := db.Exec(ctx, ordersTable); err != nil {
		return fmt.Errorf("shop: create tables: %w", err)
	}
	return nil
}

// New makes a shop on a database that is prepared and migrated. The zero value of relay will do.
func New(db *pgxpool.Pool, at Services, relay saga.RelayConfig) (*Shop, error) {
	x, err := saga.New(saga.Config{Pool: db, Service: "shop", Actions: actions(at), Relay: relay, Logger: relay.Logger})
	return &Shop{x}, err
}

// Place returns nil if the order is placed; otherwise its calls are undone. Placing it again returns the first outcome and
// receipt. A different order with the same ID gets a [*saga.TakenError].
func (s *Shop) Place(ctx context.Context, o *Order) error {
	return saga.Execute(ctx, s.Executor, saga.Work[*Order]{
		Name: "place-order", ID: o.ID, Request: []any{o.Card, o.Address, o.Item, o.Count, o.Cents},
		Aggregate: o, Result: &o.Receipt,
		Logic: func(_ context.Context, o *Order) error { return o.Place() },
		Save:  func(ctx context.Context, tx pgx.Tx, o *Order) error { return o.save(ctx, tx) },
	})
}
