package bucket

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/identity"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// An OutboxID holds the ids under which an outbox is known. Documents in the bucket mesh-admin are marked with one of
// them, because the admin servers of all databases share that bucket.
type OutboxID struct {
	operator.Sources
	// location is a digest of the server, database and schema. It identifies an outbox that has no source id of its
	// own, such as a copied database.
	location string
}

// Location returns the id that an outbox has until its first relay gives it a source id.
func Location(home, schema string) string { return Digest(home, schema) }

// Location returns the outbox's [Location].
func (o OutboxID) Location() string { return o.location }

// Current returns the id that new documents are marked with.
func (o OutboxID) Current() string {
	return cmp.Or(o.Source, o.location)
}

// All returns every id of this outbox, the current one first. If the database is a copy that took its original's place,
// the list includes the original's ids.
func (o OutboxID) All() []string {
	all := slices.Concat([]string{o.Source}, o.Former, []string{o.location})
	return slices.DeleteFunc(all, func(id string) bool { return id == "" })
}

// Accepts reports whether a document marked with this outbox id belongs to the outbox. An unmarked document belongs to
// every outbox.
func (o OutboxID) Accepts(mark string) bool { return mark == "" || slices.Contains(o.All(), mark) }

// Unadopted reports whether the database is a copy of another, and no operator has run `jetmesh outbox adopt` or
// `detach` on it. Its rows still belong to the original.
func (o OutboxID) Unadopted() bool { return o.Source == "" && len(o.Original) > 0 }

// An OwnOutbox is the outbox that an admin server reads.
type OwnOutbox struct {
	db     *pgxpool.Pool
	schema outbox.Schema
	Name   string        // "database.schema"
	Named  func() string // returns the outbox's name in the mesh; nil outside an admin server
	Last   atomic.Pointer[OutboxID]
}

// NewOwnOutbox returns the outbox in a schema. It does not query Postgres.
func NewOwnOutbox(db *pgxpool.Pool, schema outbox.Schema) *OwnOutbox {
	return &OwnOutbox{db: db, schema: schema, Name: pooler.Target(db).Database + "." + string(schema)}
}

// DisplayName returns the name by which people know the outbox.
func (o *OwnOutbox) DisplayName() string {
	if o.Named == nil {
		return o.Name
	}
	return o.Named()
}

// Read returns the outbox's ids. It queries Postgres each time, because a relay's first start and an adoption change
// them.
func (o *OwnOutbox) Read(ctx context.Context) (OutboxID, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return o.ReadFrom(ctx, readcommitted.DB{Pool: o.db})
}

// ReadFrom is like Read, through the caller's transaction.
func (o *OwnOutbox) ReadFrom(ctx context.Context, db readcommitted.Querier) (id OutboxID, err error) {
	home, err := identity.Home(ctx, db, o.schema)
	if err != nil {
		return id, fmt.Errorf("admin: identify the outbox: %w", err)
	}
	if id.Sources, err = operator.Schema(o.schema).Sources(ctx, db); err != nil {
		return id, err
	}
	id.location = Location(home, string(o.schema))
	o.Last.Store(&id)
	return id, nil
}

// ReadOrLast is like Read, but returns the last result if Postgres fails. It is for requests that must work during a
// Postgres outage.
func (o *OwnOutbox) ReadOrLast(ctx context.Context) (OutboxID, error) {
	id, err := o.Read(ctx)
	if last := o.Last.Load(); err != nil && last != nil {
		return *last, nil
	}
	return id, err
}

// Succeeds is [identity.Succeeds] for this outbox.
func (o *OwnOutbox) Succeeds(ctx context.Context, source string, other identity.Recorded) (bool, error) {
	return identity.Succeeds(ctx, readcommitted.DB{Pool: o.db}, o.schema, source, other)
}
