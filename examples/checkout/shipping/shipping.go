// Package shipping books parcels with a carrier, as a service of its own that takes part in the sagas of others:
//
//	PUT    /shipments/{key}  {"address": "Oslo", "item": "tea", "count": 2}  200 if it is booked, 409 if it is refused for good
//	DELETE /shipments/{key}                                                  204: it is called back, or will never leave
//
// No carrier goes to Atlantis.
package shipping

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/checkout/participant"
	"jetmesh/saga"
)

// Prepare creates the service's table: nobody else reads it.
func Prepare(ctx context.Context, db *pgxpool.Pool) error {
	return participant.Prepare(ctx, db, "shipping", `
		create table if not exists shipping.parcel (key text primary key, address text not null, item text not null, count bigint not null)`)
}

// Handler answers the requests.
func Handler(db *pgxpool.Pool) http.Handler {
	const answer = `select to_json(p) from shipping.parcel p where key = $1`
	return participant.Handler(saga.Participant{DB: db, Schema: "shipping"}, "/shipments", book, answer, callBack)
}

type request struct {
	Address, Item string
	Count         int64
}

func book(ctx context.Context, tx pgx.Tx, key string, r request) error {
	if r.Count < 1 {
		return errors.New("the count must be at least 1")
	}
	if r.Address == "" || strings.Contains(r.Address, "Atlantis") {
		return errors.New("no carrier goes to that address")
	}
	_, err := tx.Exec(ctx, `insert into shipping.parcel (key, address, item, count) values ($1, $2, $3, $4)`, key, r.Address, r.Item, r.Count)
	return err
}

const callBack = `delete from shipping.parcel where key = $1`
