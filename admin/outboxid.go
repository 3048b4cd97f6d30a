package admin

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

// An outboxID marks the documents in the bucket mesh-admin that mean one outbox. The admin servers of all databases share that bucket.
type outboxID struct {
	outbox.Sources
	// place is a digest of server, database and schema. It stands in for the source id of a copy, which is still the original's.
	place string
}

// mark is the id for new documents.
func (o outboxID) mark() string {
	return cmp.Or(o.Source, o.place)
}

// marks are all ids that mean this outbox, the present one first. An adoption adds the original's.
func (o outboxID) marks() []string {
	all := slices.Concat([]string{o.Source}, o.Former, []string{o.place})
	return slices.DeleteFunc(all, func(id string) bool { return id == "" })
}

// accepts reports whether a document is for this outbox. A document without a mark is for any.
func (o outboxID) accepts(mark string) bool { return mark == "" || slices.Contains(o.marks(), mark) }

// unadopted reports whether the database is a copy that was neither adopted nor detached. Its rows are the original's.
func (o outboxID) unadopted() bool { return o.Source == "" && len(o.Original) > 0 }

// An ownOutbox is the outbox that an admin server reads.
type ownOutbox struct {
	db     *pgxpool.Pool
	schema outbox.Schema
	name   string // for people
	last   atomic.Pointer[outboxID]
}

func newOwnOutbox(db *pgxpool.Pool, schema outbox.Schema) *ownOutbox {
	return &ownOutbox{db: db, schema: schema, name: db.Config().ConnConfig.Database + "." + string(schema)}
}

// read asks Postgres each time, because a relay's first start and an adoption change the ids.
func (o *ownOutbox) read(ctx context.Context) (id outboxID, err error) {
	ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()
	var home string
	if err := (readcommitted.DB{Pool: o.db}).QueryRow(ctx, o.schema.SQL(`select {{schema}}.home()`)).Scan(&home); err != nil {
		return id, fmt.Errorf("admin: identify the outbox: %w", err)
	}
	if id.Sources, err = o.schema.Sources(ctx, o.db); err != nil {
		return id, err
	}
	id.place = digest(home, string(o.schema))
	o.last.Store(&id)
	return id, nil
}

// known is read for requests that can be answered while Postgres is down: it falls back on the last result.
func (o *ownOutbox) known(ctx context.Context) (outboxID, error) {
	id, err := o.read(ctx)
	if last := o.last.Load(); err != nil && last != nil {
		return *last, nil
	}
	return id, err
}
