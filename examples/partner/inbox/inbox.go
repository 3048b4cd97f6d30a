// Package inbox receives the webhooks of a mesh in another company's service. The mesh sends an event until it is answered 2xx, and so
// perhaps twice; here it has one effect.
package inbox

import (
	"context"
	"log"
	"net/http"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/webhook"
)

// An Event is what the mesh sends.
type Event struct {
	ID   string // the same each time that it is sent
	Type string // as in order.created
	Body []byte
}

// An Inbox is an http.Handler for the URL that the mesh knows.
type Inbox struct {
	DB      *pgxpool.Pool
	Secrets []string // of which one must have signed: the new and the old one, while a secret is replaced

	// Receive is called once for each event, and keeps what it does in tx. After an error nothing is kept, and the event comes again.
	Receive func(ctx context.Context, tx pgx.Tx, e Event) error
}

// Prepare creates the table of the events that were received. Call it at each start: it also forgets those of more than 90 days ago. By
// itself a mesh repeats an event for a day or so, and later only if a person asks it to.
func Prepare(ctx context.Context, db *pgxpool.Pool) error {
	_, err := db.Exec(ctx, `
		create schema if not exists inbox;
		create table if not exists inbox.event (id text primary key, received_at timestamptz not null default now());
		delete from inbox.event where received_at < now() - interval '90 days'`)
	return err
}

func (in *Inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := webhook.Verify(r, in.Secrets...)
	if err != nil {
		http.Error(w, err.Error(), webhook.Status(err)) // 401 if it is unsigned or too old
		return
	}
	e := Event{ID: r.Header.Get(webhook.HeaderEventID), Type: r.Header.Get("Webhook-Event-Type"), Body: body}
	err = pgx.BeginFunc(r.Context(), in.DB, func(tx pgx.Tx) error {
		// After a restore of the sender's database, an event can come again with a new id and its former key.
		for _, id := range slices.Compact([]string{e.ID, r.Header.Get("Webhook-Idempotency-Key")}) {
			if id == "" {
				continue
			}
			// Of two requests at once, the second one waits here for the first.
			tag, err := tx.Exec(r.Context(), `insert into inbox.event (id) values ($1) on conflict do nothing`, id)
			if err != nil || tag.RowsAffected() == 0 {
				return err // nil: it was received before
			}
		}
		return in.Receive(r.Context(), tx, e)
	})
	if err != nil {
		log.Printf("event %s: %v", e.ID, err)
		http.Error(w, "try again later", http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
