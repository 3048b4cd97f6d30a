package published

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Log reads the published events of one outbox. It is safe for concurrent use.
type Log struct {
	DB     *pgxpool.Pool
	Schema outbox.Schema // default outbox.DefaultSchema
}

// An Event is a published event. It has no Consumer.
type Event struct {
	mesh.Event
	CreatedAt time.Time
	// Position and NumberedAt are zero until the relay has numbered the event, which it does right after the commit.
	Position   int64
	NumberedAt time.Time
	// Subscribers lists those that need attention first, then by name. It includes a removed subscriber while its copy
	// exists.
	Subscribers []Status

	seq int64
}

// Erased reports whether the event's payload and headers were erased.
func (e *Event) Erased() bool { return e.ContentType == mesh.ErasedContentType }

// IDOf returns the id of the published event that an event is a copy of, or "" if it is no copy.
func IDOf(e *mesh.Event) string {
	// A handler may pass the header on to an event that it writes. So also compare the ids: a real copy's id shares
	// this prefix with the published event's id.
	const shared = len("01234567-89ab-cdef-01")
	if id := e.Headers[mesh.PublishedIDHeader]; store.CheckUUID("id", id) == nil && len(e.ID) == len(id) && e.ID[:shared] == id[:shared] {
		return id
	}
	return ""
}

// Get returns one event with its payload. It returns [outbox.ErrNotFound] if the log has no event with that id.
func (l Log) Get(ctx context.Context, id string) (Event, error) {
	if err := store.CheckUUID("id", id); err != nil {
		return Event{}, err
	}
	return l.get(ctx, "id", id)
}

// GetByKey is like [Log.Get], for an idempotency key.
func (l Log) GetByKey(ctx context.Context, key string) (Event, error) {
	return l.get(ctx, "idempotency_key", key)
}

func (l Log) get(ctx context.Context, column, value string) (Event, error) {
	var events []Event
	err := l.read(ctx, func(r reader) (err error) {
		query := `select ` + eventColumns + `, payload from {{schema}}.topic_event where ` + column + ` = $1`
		if events, err = store.QueryAll(ctx, r.tx, scanEvent, r.SQL(query), value); err != nil {
			return err
		}
		return r.addStatuses(ctx, events)
	})
	if err != nil {
		return Event{}, err
	}
	if len(events) == 0 {
		return Event{}, fmt.Errorf("%w: %.200q is not in the log of published events", outbox.ErrNotFound, value)
	}
	return events[0], nil
}

// TimesOf returns the times at which the events of some copies were published, by the ids of the copies. These are the
// times that [operator.Query].WrittenFrom compares with. A user who may not read the log gets none.
func (l Log) TimesOf(ctx context.Context, copyIDs []string) (map[string]time.Time, error) {
	if len(copyIDs) == 0 {
		return nil, nil
	}
	times := map[string]time.Time{}
	err := l.read(ctx, func(r reader) error {
		var id string
		var at time.Time
		query := `select o.id::text, ` + store.WrittenAt + ` from {{schema}}.outbox o where o.id = any($1::uuid[])`
		rows, _ := r.tx.Query(ctx, r.SQL(query), store.UUIDs(copyIDs)) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&id, &at}, func() error {
			times[id] = at
			return nil
		})
		return err
	})
	if isUnreadable(err) {
		return nil, nil
	}
	return times, err
}

// isUnreadable reports whether the user may not read the log.
func isUnreadable(err error) bool { return store.SQLState(err) == pgerrcode.InsufficientPrivilege }

// A reader reads from one database snapshot, so that each subscriber's position in the log agrees with its copies.
type reader struct {
	outbox.Schema
	tx pgx.Tx
}

// plannerSettings sets the planner's options so that every statement uses its index, whatever the statistics say.
const plannerSettings = `select set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true),
	set_config('plan_cache_mode', 'force_custom_plan', true), set_config('max_parallel_workers_per_gather', '0', true)`

func (l Log) read(ctx context.Context, read func(reader) error) error {
	schema := cmp.Or(l.Schema, outbox.DefaultSchema)
	if err := schema.Check(); err != nil {
		return err
	}
	begin := pgx.TxOptions{BeginQuery: "begin isolation level repeatable read read only; " + readcommitted.ReadSettings + "; " + plannerSettings}
	err := pgx.BeginTxFunc(ctx, l.DB, begin, func(tx pgx.Tx) error { return read(reader{schema, tx}) })
	if store.SQLState(err) == pgerrcode.UndefinedTable {
		err = fmt.Errorf("%w: %w", &store.SchemaError{Reason: fmt.Sprintf("schema %s lacks migrations: run `jetmesh migrate up`", string(schema))}, err)
	}
	if err != nil {
		return fmt.Errorf("outbox: read published events: %w", err)
	}
	return nil
}

// eventColumns is the select list that scanEvent reads, except for the payload, which must follow it.
const eventColumns = `seq, id::text, event_type, aggregate_type, aggregate_id, coalesce(idempotency_key, ''), content_type, headers, trace_id,
	max_retries, coalesce(occurred_at, created_at), created_at, coalesce(position, 0), numbered_at`

func scanEvent(row pgx.CollectableRow) (e Event, err error) {
	var headers []byte
	var maxRetries *int
	var numberedAt *time.Time
	err = row.Scan(&e.seq, &e.ID, &e.Type, &e.AggregateType, &e.AggregateID, &e.IdempotencyKey, &e.ContentType, &headers, &e.TraceID,
		&maxRetries, &e.Time, &e.CreatedAt, &e.Position, &numberedAt, &e.Payload)
	if err != nil {
		return e, err
	}
	if numberedAt != nil {
		e.NumberedAt = *numberedAt
	}
	store.SetMaxRetries(&e.Event, maxRetries)
	return e, store.SetHeaders(&e.Event, headers)
}
