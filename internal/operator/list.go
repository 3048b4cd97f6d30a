package operator

import (
	"context"
	"time"

	"jetmesh/internal/outbox/store"
)

// A Filter selects events; fields that are set must all match.
type Filter struct {
	Status         string
	Consumer       string
	Type           string
	AggregateType  string
	AggregateID    string
	IdempotencyKey string
	TraceID        string
	CreatedFrom    time.Time // inclusive
	CreatedTo      time.Time // exclusive
}

// The default and the maximum number of events in a page.
const (
	DefaultLimit = 50
	MaxLimit     = 200
)

// A Page is one page of a list, newest first.
type Page struct {
	Items      []store.Row // the events, without their payloads
	NextCursor string      // cursor of the next page; empty on the last page
	// SearchedTo is the CreatedAt of the last event that [Schema.FindByPayload] has read. It is zero on the last page.
	SearchedTo time.Time `json:",omitzero"`
}

// List reads one page of the matching events, newest first, without their payloads. [Schema.Find] has more filters.
//
// limit is 1 to [MaxLimit]; 0 means [DefaultLimit]. cursor is the previous page's NextCursor, or "" for the first page,
// and is valid only with the same filter. Rows written meanwhile do not shift the pages.
//
// A page takes tens of milliseconds at any table size. Every page but the last is full, with two exceptions: while
// outbox.Migrate is still building indexes, and when almost none of very many rows of the requested consumers and types have
// the requested status. A page may then be short or empty; continue with its NextCursor.
func (s Schema) List(ctx context.Context, db SnapshotBeginner, f Filter, limit int, cursor string) (Page, error) {
	return s.Find(ctx, db, f.query(), limit, cursor)
}

// query converts the filter to an equivalent Query.
func (f Filter) query() Query {
	return Query{Statuses: listOf(f.Status), Consumers: listOf(f.Consumer), Types: listOf(f.Type), AggregateTypes: listOf(f.AggregateType), AggregateID: f.AggregateID,
		IdempotencyKey: f.IdempotencyKey, TraceID: f.TraceID, CreatedFrom: f.CreatedFrom, CreatedTo: f.CreatedTo}
}
