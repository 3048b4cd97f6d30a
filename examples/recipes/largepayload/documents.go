// Package largepayload sends a document that is too large for an event. The document stays in a table, and the event
// refers to it.
package largepayload

import (
	"context"
	"crypto/rand"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Table belongs among the publisher's migrations.
const Table = `create table documents (id text primary key, body bytea not null)`

// A Reference names a document. The body under an id never changes, so a replay reads the same bytes.
type Reference struct {
	ID string `json:"id"`
}

// DocumentStored is published for each document.
var DocumentStored = mesh.Topic[Reference]{Type: "document.stored", AggregateType: "document"}

// Publish stores a document and publishes its reference: both or neither.
func Publish(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, body []byte) error {
	id := rand.Text()
	if _, err := tx.Exec(ctx, `insert into documents values ($1, $2)`, id, body); err != nil {
		return err
	}
	_, err := box.Publish(ctx, tx, DocumentStored.New(id, Reference{id}))
	return err
}

// Archive passes each document to store. db is the publisher's database.
func Archive(db *pgxpool.Pool, store func(ctx context.Context, id string, body []byte) error) mesh.Subscription {
	return mesh.Handle(DocumentStored.Subscriber("archive", mesh.FromOldest),
		func(ctx context.Context, d mesh.Delivery[Reference]) error {
			var body []byte
			err := db.QueryRow(ctx, `select body from documents where id = $1`, d.Data.ID).Scan(&body)
			if err != nil {
				return err
			}
			return store(ctx, d.Data.ID, body)
		})
}

// deleteUnused reads both tables in one statement, so it cannot miss an event that the relay is copying.
const deleteUnused = `delete from documents d
	where not exists (select from mesh.topic_event where aggregate_type = 'document' and aggregate_id = d.id)
	and not exists (select from mesh.outbox where aggregate_type = 'document' and aggregate_id = d.id)`

// Cleanup deletes, once a day, the documents whose events the relay has purged. The publisher runs it. Each
// database needs a subscriber name of its own.
func Cleanup(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	due := mesh.Route[struct{}]{Consumer: "documents", Type: "cleanup.due", AggregateType: "cleanup"}
	return []mesh.Subscription{
		box.Recur(outbox.Recurring{Name: "document-cleanup", Cron: "@daily", Event: due.New("documents", struct{}{})}),
		outbox.Handle(box, due, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[struct{}]) error {
			_, err := tx.Exec(ctx, deleteUnused)
			return err
		}),
	}
}
