package outbox

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
)

// A Querier runs queries. *pgxpool.Pool, *pgxpool.Conn, *pgx.Conn and pgx.Tx implement it.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// A SnapshotBeginner begins transactions with options, for reads that set their own isolation level. *pgxpool.Pool,
// *pgxpool.Conn and *pgx.Conn implement it; pgx.Tx does not.
type SnapshotBeginner interface {
	BeginTx(ctx context.Context, o pgx.TxOptions) (pgx.Tx, error)
}

// ErrNotFound is returned when the outbox has no event with the given id.
var ErrNotFound = store.ErrNotFound

// Get reads an event and its logged attempts, oldest first: failures, late successes (see [Attempt]), and successes
// whose handler called [mesh.Delivery.Note]. It returns [ErrNotFound] if there is no event with that id.
func Get(ctx context.Context, db Querier, id string) (Row, []Attempt, error) {
	return DefaultSchema.Get(ctx, db, id)
}

// Get is [Get] for this schema.
func (s Schema) Get(ctx context.Context, db Querier, id string) (Row, []Attempt, error) {
	row, attempts, err := operator.Schema(s).Get(ctx, db, id)
	return Row(row), attemptsOf(attempts), err
}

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

// MaxLimit is the most events in a page.
const MaxLimit = operator.MaxLimit

// A Page is one page of a list.
type Page struct {
	Items      []Row  // the events, without their payloads
	NextCursor string // cursor of the next page; empty on the last page
}

func pageOf(p operator.Page, err error) (Page, error) {
	if err != nil {
		return Page{}, err
	}
	return Page{convert(p.Items, func(r store.Row) Row { return Row(r) }), p.NextCursor}, nil
}

// List reads one page of the matching events, newest first, without their payloads. The admin API has more filters.
//
// limit is 1 to [MaxLimit]; 0 means 50. cursor is the previous page's NextCursor, or "" for the first page,
// and is valid only with the same filter. Rows written meanwhile do not shift the pages.
//
// A page takes tens of milliseconds at any table size. Every page but the last is full, with two exceptions: while
// [Migrate] is still building indexes, and when almost none of very many rows of the requested consumers and types have
// the requested status. A page may then be short or empty; continue with its NextCursor.
func List(ctx context.Context, db SnapshotBeginner, f Filter, limit int, cursor string) (Page, error) {
	return DefaultSchema.List(ctx, db, f, limit, cursor)
}

// List is [List] for this schema.
func (s Schema) List(ctx context.Context, db SnapshotBeginner, f Filter, limit int, cursor string) (Page, error) {
	return pageOf(operator.Schema(s).List(ctx, db, operator.Filter(f), limit, cursor))
}

// A HeldAggregate has events that wait behind an earlier one; see [mesh.Subscription].Unordered.
type HeldAggregate struct {
	Consumer, AggregateType, AggregateID string

	Head   string        // id of the event that they wait for; "" if it has just been settled
	Events int64         // held events
	Oldest time.Duration // age of the oldest held event
	// HeadInProgress says that the head is not exhausted: it waits, runs or is retried, and needs no operator.
	HeadInProgress bool
	// Blocked is how long events have waited since the head has failed or was postponed; 0 if it has done neither.
	Blocked time.Duration
}

// HeldAggregates lists up to limit held aggregates of the given consumers, or of all if none is given, the oldest
// first. It reads at most 100,000 held rows.
func (s Schema) HeldAggregates(ctx context.Context, db Querier, limit int, consumers ...string) ([]HeldAggregate, error) {
	held, err := operator.Schema(s).HeldAggregates(ctx, db, limit, consumers...)
	return convert(held, func(h operator.HeldAggregate) HeldAggregate { return HeldAggregate(h) }), err
}

// ErrCopy is returned by an event relay or a saga relay that starts in a copy of a database. A relay that was already
// running waits for the copy's adoption instead.
var ErrCopy = operator.ErrCopy

// RefuseCopy returns [ErrCopy] for a restored dump, a database created from another one, or a database that went
// through pg_upgrade or logical replication. It cannot recognise a physical copy, and recognises no copy if the user
// may not read table meta. It accepts the copy of a database in which no relay has ever run, such as a template for
// tests.
func (s Schema) RefuseCopy(ctx context.Context, pool *pgxpool.Pool) error {
	return operator.Schema(s).RefuseCopy(ctx, pool)
}
