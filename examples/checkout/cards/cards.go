// Package cards takes money from cards, as a service of its own that takes part in the sagas of others:
//
//	PUT    /charges/{key}  {"card": "ada", "cents": 1290}  200 {"receipt": 7}, or 409 if it is declined for good
//	DELETE /charges/{key}                                  204: the money is back, or will never be taken
package cards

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
	return participant.Prepare(ctx, db, "cards", `
		create table if not exists cards.card (name text primary key, cents bigint not null check (cents >= 0));
		create table if not exists cards.charge (
			key text primary key, receipt bigint generated always as identity, card text not null, cents bigint not null
		)`)
}

// Add puts money on a card, which is a new one if there is none of that name.
func Add(ctx context.Context, db *pgxpool.Pool, name string, cents int64) error {
	_, err := db.Exec(ctx, `insert into cards.card values ($1, $2) on conflict (name) do update set cents = card.cents + $2`, name, cents)
	return err
}

// Handler answers the requests.
func Handler(db *pgxpool.Pool) http.Handler {
	const answer = `select json_build_object('receipt', receipt) from cards.charge where key = $1`
	return participant.Handler(saga.Participant{DB: db, Schema: "cards"}, "/charges", charge, answer, refund)
}

type request struct {
	Card  string
	Cents int64
}

func charge(ctx context.Context, tx pgx.Tx, key string, r request) error {
	if r.Cents < 1 {
		return errors.New("at least 1 cent must be charged")
	}
	tag, err := tx.Exec(ctx, `update cards.card set cents = cents - $2 where name = $1 and cents >= $2`, r.Card, r.Cents)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return errors.New("the card was declined")
	}
	_, err = tx.Exec(ctx, `insert into cards.charge (key, card, cents) values ($1, $2, $3)`, key, r.Card, r.Cents)
	return err
}

const refund = `
with c as (delete from cards.charge where key = $1 returning card, cents)
update cards.card set cents = card.cents + c.cents from c where name = c.card`
