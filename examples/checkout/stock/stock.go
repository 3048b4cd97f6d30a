// Package stock is a warehouse as a service of its own, which takes part in the sagas of others:
//
//	PUT    /reservations/{key}  {"item": "tea", "count": 2}  200 if it is reserved, 409 if it is refused for good
//	DELETE /reservations/{key}                               204: it is undone, or will never happen
package stock

import (
	"context"
	"errors"
	"net/http"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/checkout/participant"
	"jetmesh/saga"
)

// Prepare creates the service's tables: nobody else reads them.
func Prepare(ctx context.Context, db *pgxpool.Pool) error {
	return participant.Prepare(ctx, db, "stock", `
		create table if not exists stock.item (name text primary key, available bigint not null check (available >= 0));
		create table if not exists stock.reservation (key text primary key, item text not null, count bigint not null)`)
}

// Add puts more of an item on the shelf.
func Add(ctx context.Context, db *pgxpool.Pool, item string, count int64) error {
	_, err := db.Exec(ctx, `insert into stock.item values ($1, $2) on conflict (name) do update set available = item.available + $2`, item, count)
	return err
}

// Handler answers the requests.
func Handler(db *pgxpool.Pool) http.Handler {
	const answer = `select to_json(r) from stock.reservation r where key = $1`
	return participant.Handler(saga.Participant{DB: db, Schema: "stock"}, "/reservations", reserve, answer, release)
}

type request struct {
	Item  string
	Count int64
}

func reserve(ctx context.Context, tx pgx.Tx, key string, r request) error {
	if r.Count < 1 {
		return errors.New("the count must be at least 1")
	}
	tag, err := tx.Exec(ctx, `update stock.item set available = available - $2 where name = $1 and available >= $2`, r.Item, r.Count)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return errors.New("out of stock")
	}
	_, err = tx.Exec(ctx, `insert into stock.reservation (key, item, count) values ($1, $2, $3)`, key, r.Item, r.Count)
	return err
}

const release = `
with r as (delete from stock.reservation where key = $1 returning item, count)
update stock.item set available = available + r.count from r where name = r.item`
