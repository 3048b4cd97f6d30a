package outbox

import (
	"context"
	"time"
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

// Bounds of a page.
const (
	DefaultLimit = 50
	MaxLimit     = 200
)

// A Page is one page of a list, newest first.
type Page struct {
	Items      []Row  // without their payloads
	NextCursor string // empty: this is the last page
}

// List reads one page of the events that match, newest first, without their payloads. [Find] knows more filters.
// limit is 1 to [MaxLimit]; 0 means [DefaultLimit]. cursor is the NextCursor of the page
// before, "" for the first; it belongs to one filter. Rows written meanwhile do not shift the
// pages.
//
// However many rows there are, a page takes some tens of milliseconds. It is full, or the last, with two exceptions, in which it may be short,
// even empty, and its NextCursor says where to go on: while [Migrate] still builds indexes, and where next to none of very many rows of the
// consumers and types that are asked for has the status.
func List(ctx context.Context, db SnapshotBeginner, f Filter, limit int, cursor string) (Page, error) {
	return DefaultSchema.List(ctx, db, f, limit, cursor)
}

// List is [List] for this schema.
func (s Schema) List(ctx context.Context, db SnapshotBeginner, f Filter, limit int, cursor string) (Page, error) {
	return s.Find(ctx, db, f.query(), limit, cursor)
}

// query asks the same.
func (f Filter) query() Query {
	return Query{Statuses: listOf(f.Status), Consumers: listOf(f.Consumer), Types: listOf(f.Type), AggregateTypes: listOf(f.AggregateType), AggregateID: f.AggregateID,
		IdempotencyKey: f.IdempotencyKey, TraceID: f.TraceID, CreatedFrom: f.CreatedFrom, CreatedTo: f.CreatedTo}
}

// filter asks the same, if a filter can.
func (q *Query) filter() (f Filter, ok bool) {
	if q.hasFailureFilter() {
		return f, false
	}
	f = Filter{AggregateID: q.AggregateID, IdempotencyKey: q.IdempotencyKey, TraceID: q.TraceID, CreatedFrom: q.CreatedFrom, CreatedTo: q.CreatedTo}
	for _, v := range []struct {
		to   *string
		from []string
	}{{&f.Status, q.Statuses}, {&f.Consumer, q.Consumers}, {&f.Type, q.Types}, {&f.AggregateType, q.AggregateTypes}} {
		switch len(v.from) {
		case 0:
		case 1:
			*v.to = v.from[0]
		default:
			return f, false
		}
	}
	return f, true
}
