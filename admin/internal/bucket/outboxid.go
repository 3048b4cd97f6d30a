package bucket

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// An OutboxID marks the documents in the bucket mesh-admin that mean one outbox. The admin servers of all databases share that bucket.
type OutboxID struct {
	outbox.Sources
	// location is a digest of server, database and schema. It stands in for the source id of a copy, which is still the original's.
	location string
}

// Current is the id for new documents.
func (o OutboxID) Current() string {
	return cmp.Or(o.Source, o.location)
}

// All are all ids that mean this outbox, the present one first. An adoption adds the original's.
func (o OutboxID) All() []string {
	all := slices.Concat([]string{o.Source}, o.Former, []string{o.location})
	return slices.DeleteFunc(all, func(id string) bool { return id == "" })
}

// Accepts reports whether a document is for this outbox. A document without a mark is for any.
func (o OutboxID) Accepts(mark string) bool { return mark == "" || slices.Contains(o.All(), mark) }

// Unadopted reports whether the database is a copy that was neither adopted nor detached. Its rows are the original's.
func (o OutboxID) Unadopted() bool { return o.Source == "" && len(o.Original) > 0 }

// An OwnOutbox is the outbox that an admin server reads.
type OwnOutbox struct {
	db     *pgxpool.Pool
	schema outbox.Schema
	Name   string // for people
	Last   atomic.Pointer[OutboxID]
}

func NewOwnOutbox(db *pgxpool.Pool, schema outbox.Schema) *OwnOutbox {
	return &OwnOutbox{db: db, schema: schema, Name: db.Config().ConnConfig.Database + "." + string(schema)}
}

// Read asks Postgres each time, because a relay's first start and an adoption change the ids.
func (o *OwnOutbox) Read(ctx context.Context) (id OutboxID, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var home string
	if err := (readcommitted.DB{Pool: o.db}).QueryRow(ctx, o.schema.SQL(`select {{schema}}.home()`)).Scan(&home); err != nil {
		return id, fmt.Errorf("admin: identify the outbox: %w", err)
	}
	if id.Sources, err = o.schema.Sources(ctx, o.db); err != nil {
		return id, err
	}
	id.location = Digest(home, string(o.schema))
	o.Last.Store(&id)
	return id, nil
}

// ReadOrLast is read for requests that can be answered while Postgres is down: it falls back on the last result.
func (o *OwnOutbox) ReadOrLast(ctx context.Context) (OutboxID, error) {
	id, err := o.Read(ctx)
	if last := o.Last.Load(); err != nil && last != nil {
		return *last, nil
	}
	return id, err
}
