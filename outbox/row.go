package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// The states of a row. They are stored and stand in the API: renaming one breaks both.
const (
	StatusPending     = "pending"     // committed, not known to be published
	StatusDispatching = "dispatching" // published, not settled
	StatusDispatched  = "dispatched"  // its owner's handler succeeded
	StatusFailed      = "failed"      // the last attempt failed; NextRetryAt is nil when exhausted
	StatusSkipped     = "skipped"     // an operator, or an event already written elsewhere, made it unnecessary
)

// A Row is an event in its outbox.
type Row struct {
	mesh.Event
	Seq          int64
	Status       string
	Attempt      int // the last one applied, within the event's generation
	RetryCount   int
	NextRetryAt  *time.Time
	ErrorCode    string
	ErrorMessage string
	LockedBy     string // the instance of the last attempt
	LockedAt     *time.Time
	StartedAt    *time.Time // of the last attempt
	Duration     time.Duration
	StreamSeq    int64  // of its message in the events stream; 0: none known
	DuplicateOf  string // the event of another outbox that carries the same action, or see [Row.ReplacedBy]
	Unowned      bool   // dispatched to taps alone: no owner has handled it. One that starts while the row exists gets it
	CreatedAt    time.Time
	UpdatedAt    time.Time
	PublishedAt  *time.Time
	SettledAt    *time.Time
}

// An Attempt is a failed attempt in the delivery log; the successful one stands in the row. An
// attempt without an ErrorCode is a late success: of a handler that was still running when an
// operator decided otherwise.
type Attempt struct {
	Generation   int
	Attempt      int
	Instance     string
	StartedAt    time.Time
	Duration     time.Duration
	ErrorCode    string
	ErrorMessage string
}

const rowColumns = `o.seq, o.id::text, o.consumer, o.event_type, o.aggregate_type, o.aggregate_id, coalesce(o.idempotency_key, ''),
	o.payload, o.content_type, o.headers, o.trace_id, o.max_retries, o.status, o.generation, o.attempt, o.retry_count, o.next_retry_at,
	coalesce(o.error_code, ''), coalesce(o.error_message, ''), coalesce(o.locked_by, ''), o.locked_at, o.started_at,
	coalesce(o.duration_ms, 0), coalesce(o.stream_seq, 0), coalesce(o.duplicate_of, ''), ` + unownedColumn + `,
	coalesce(o.occurred_at, o.created_at), o.created_at, o.updated_at, o.published_at, o.settled_at`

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

// ErrNotFound: there is no such event.
var ErrNotFound = errors.New("outbox: no such event")

// Get reads an event and its failed attempts, oldest first, with successes that have a note. The error is [ErrNotFound] if
// there is no event of that id.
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
	attempts, err := store.QueryAll(ctx, db, scanAttempt, s.SQL(`
		select generation, attempt, instance, `+hexTimes("started_at")+`, duration_ms, error_code, error_message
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

// unownedColumn is [Row].Unowned. Where the row o lacks the column, the name refers to the outer null: scheduled events lack it,
// and so does a schema that a service writes to before it is migrated.
const unownedColumn = `(select (select unowned is true and status = 'dispatched' from (select o.*) r) from (select null::boolean as unowned) absent)`
