package shop

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/saga"
)

// An Order is the aggregate: it says what must happen elsewhere, and never calls anybody itself.
type Order struct {
	saga.AggregateRoot
	ID      string `json:"id"`
	Item    string `json:"item"`
	Count   int    `json:"count"`
	Cents   int    `json:"cents"`
	Card    string `json:"-"` // nobody's business but the card service's
	Address string `json:"-"` // likewise, of shipping
	Receipt int    `json:"-"` // what the card service answered
}

// What an order requires of others. It is kept in the log of sagas, as JSON.
type (
	Reserve struct {
		Item  string `json:"item"`
		Count int    `json:"count"`
	}
	Charge struct {
		Card  string `json:"card"`
		Cents int    `json:"cents"`
	}
	Ship struct {
		Address string `json:"address"`
		Item    string `json:"item"`
		Count   int    `json:"count"`
	}
)

// Place is the logic. All three requirements are fulfilled, in this order, and the order is saved with the event; or nothing is left
// of any.
func (o *Order) Place() error {
	payload, err := json.Marshal(o)
	if err != nil {
		return err
	}
	o.Require(Reserve{o.Item, o.Count}, Charge{o.Card, o.Cents}, Ship{o.Address, o.Item, o.Count})
	o.Raise(mesh.Event{Consumer: "shipping", Type: "checkout.order-placed", AggregateType: "order", AggregateID: o.ID, Payload: payload})
	return nil
}

const ordersTable = `
create schema if not exists shop;
create table if not exists shop.orders (id text primary key, item text not null, count int not null, receipt int not null)`

// save refuses an order that is there already: then all that was done for this one is undone.
func (o *Order) save(ctx context.Context, tx pgx.Tx) error {
	return saga.ConflictIfNoRows(tx.Exec(ctx, `insert into shop.orders (id, item, count, receipt) values ($1, $2, $3, $4) on conflict do nothing`,
		o.ID, o.Item, o.Count, o.Receipt))
}
