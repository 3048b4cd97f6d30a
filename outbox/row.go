package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// The statuses of a row. They are stored in the table and appear in the admin API.
const (
	StatusPending     = "pending"     // committed, not known to be sent
	StatusDispatching = "dispatching" // sent, not settled
	StatusDispatched  = "dispatched"  // its owner's handler succeeded
	StatusFailed      = "failed"      // the last attempt failed; NextRetryAt is nil when exhausted
	StatusSkipped     = "skipped"     // skipped by an operator, or as a duplicate of another outbox's event
)

// A Row is an event in its outbox. The fields of the embedded event are listed at [mesh.Event].
type Row struct {
	mesh.Event
	Seq          int64 // may still rise at commit, if another transaction writes to the aggregate meanwhile
	Status       string
	Attempt      int // number of the last attempt that was applied, within the event's generation
	RetryCount   int
	NextRetryAt  *time.Time
	ErrorCode    string
	ErrorMessage string
	LockedBy     string // the instance that ran the last attempt
	LockedAt     *time.Time
	StartedAt    *time.Time // start of the last attempt
	Duration     time.Duration
	StreamSeq    int64  // sequence of the event's message in the events stream; 0 if unknown
	DuplicateOf  string // id of another outbox's event with the same action, or of a replacement; see [Row.ReplacedBy]
	Unowned      bool   // only taps have received the event; an owner that starts before the row is purged gets it
	// Held is set for a pending event that waits behind an earlier event of its aggregate; see
	// [mesh.Subscription.Unordered]. HeldBy is the id of that event, or "" if it has just been settled. Only [Get] and
	// [Find] set both.
	Held        bool
	HeldBy      string
	CreatedAt   time.Time
	UpdatedAt   time.Time
	PublishedAt *time.Time
	SettledAt   *time.Time
}

// An Attempt is a failed attempt in the delivery log; the successful attempt is stored in the row. An attempt without
// an ErrorCode is a late success: its handler was still running when an operator replayed, skipped or marked the event.
type Attempt struct {
	Generation   int
	Attempt      int
	Instance     string
	StartedAt    time.Time
	Duration     time.Duration
	ErrorCode    string
	ErrorMessage string
}

// timeColumn is an event's Time. The next_retry_at of a scheduled event is its due time; see [scheduledRows].
const timeColumn = `coalesce(o.occurred_at, case when o.status = 'scheduled' then greatest(o.next_retry_at, o.created_at) end, o.created_at)`

const rowColumns = `o.seq, o.id::text, o.consumer, o.event_type, o.aggregate_type, o.aggregate_id, coalesce(o.idempotency_key, ''),
	o.payload, o.content_type, o.headers, o.trace_id, o.max_retries, o.status, o.generation, o.attempt, o.retry_count, o.next_retry_at,
	coalesce(o.error_code, ''), coalesce(o.error_message, ''), coalesce(o.locked_by, ''), o.locked_at, o.started_at,
	coalesce(o.duration_ms, 0), coalesce(o.stream_seq, 0), coalesce(o.duplicate_of, ''), ` + unownedColumn + `,
	` + timeColumn + `, o.created_at, o.updated_at, o.published_at, o.settled_at`

func scanRow(row pgx.CollectableRow) (Row, error)    { return scanColumns(row.Scan) }
func scanHexRow(row pgx.CollectableRow) (Row, error) { return scanHexColumns(row.Scan) }

// scanColumns reads rowColumns.
func scanColumns(scan scanner) (Row, error) {
	var r Row
	var headers []byte
	var maxRetries *int
	var durationMS float64
	err := scan(&r.Seq, &r.ID, &r.Consumer, &r.Type, &r.AggregateType, &r.AggregateID, &r.IdempotencyKey,
		&r.Payload, &r.ContentType, &headers, &r.TraceID, &maxRetries, &r.Status, &r.Generation, &r.Attempt, &r.RetryCount, &r.NextRetryAt,
		&r.ErrorCode, &r.ErrorMessage, &r.LockedBy, &r.LockedAt, &r.StartedAt,
		&durationMS, &r.StreamSeq, &r.DuplicateOf, &r.Unowned,
		&r.Time, &r.CreatedAt, &r.UpdatedAt, &r.PublishedAt, &r.SettledAt)
	if err != nil {
		return r, err
	}
	r.Duration = time.Duration(durationMS * float64(time.Millisecond))
	store.SetMaxRetries(&r.Event, maxRetries)
	return r, store.SetHeaders(&r.Event, headers)
}

// ErrNotFound is returned when the outbox has no event with the given id.
var ErrNotFound = errors.New("outbox: no such event")

// Get reads an event and its logged attempts, oldest first: failures, late successes (see [Attempt]), and successes
// whose handler called [mesh.Delivery.Note]. It returns [ErrNotFound] if there is no event with that id.
func Get(ctx context.Context, db Querier, id string) (Row, []Attempt, error) {
	return DefaultSchema.Get(ctx, db, id)
}

// Get is [Get] for this schema.
func (s Schema) Get(ctx context.Context, db Querier, id string) (Row, []Attempt, error) {
	if err := s.Check(); err != nil {
		return Row{}, nil, err
	}
	if err := store.CheckUUID("id", id); err != nil {
		return Row{}, nil, err
	}
	db = withOwnSettings(db)
	rows, err := store.QueryAll(ctx, db, scanHexRow, s.SQL(`select `+hexColumns+` from {{schema}}.outbox o where o.id = $1`), id)
	if err != nil {
		return Row{}, nil, fmt.Errorf("outbox: read event %s: %w", id, s.explainMissing(err))
	}
	if len(rows) == 0 {
		return Row{}, nil, fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	if rows[0].sharesPayload() {
		scan := func(row pgx.CollectableRow) (any, error) { return nil, rows[0].scanSharedPayload(row.Scan) }
		if _, err := store.QueryAll(ctx, db, scan, s.SQL(selectSharedPayload), id); err != nil {
			return Row{}, nil, fmt.Errorf("outbox: read the payload of event %s: %w", id, err)
		}
	}
	if err := s.markHeld(ctx, db, rows); err != nil {
		return Row{}, nil, fmt.Errorf("outbox: read event %s: %w", id, err)
	}
	attempts, err := store.QueryAll(ctx, db, scanAttempt, s.SQL(`
		select generation, attempt, instance, `+store.HexTimes("started_at")+`, duration_ms, error_code, error_message
		from {{schema}}.outbox_attempt where event_id = $1 order by generation, attempt`), id)
	if err != nil {
		return Row{}, nil, fmt.Errorf("outbox: read attempts of event %s: %w", id, err)
	}
	return rows[0], attempts, nil
}

func scanAttempt(row pgx.CollectableRow) (a Attempt, err error) {
	var ms float64
	err = withHexTimes(row.Scan)(&a.Generation, &a.Attempt, &a.Instance, &a.StartedAt, &ms, &a.ErrorCode, &a.ErrorMessage)
	a.Duration = time.Duration(ms * float64(time.Millisecond))
	return a, err
}

// unownedColumn selects [Row].Unowned, also if row o has no column unowned: Postgres then takes unowned from the subquery
// absent, where it is null. Scheduled events lack the column, and so does a schema that is not migrated yet.
const unownedColumn = `(select (select unowned is true and status = 'dispatched' from (select o.*) r) from (select null::boolean as unowned) absent)`
