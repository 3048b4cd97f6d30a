package store

import (
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// Purged reports whether a row's payload was erased or removed. An empty JSON payload counts as removed.
func (r Row) Purged() bool {
	media, _, _ := strings.Cut(r.ContentType, ";")
	return r.Payload == nil || r.ContentType == mesh.ErasedContentType || len(r.Payload) == 0 && strings.HasSuffix(strings.TrimSpace(media), "json")
}

// ReplacementID derives the replacement's id from the original's, so the primary key allows only one replacement. The
// ids are stored: changing this function breaks existing links.
func ReplacementID(original string) string {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte("jetmesh:replacement:"+original)).String()
}

// ReplacedBy returns the id of the event that an operator wrote in place of this one, or "".
func (r Row) ReplacedBy() string {
	if r.DuplicateOf != "" && r.DuplicateOf == ReplacementID(r.ID) {
		return r.DuplicateOf
	}
	return ""
}

// Replaces returns the id of the event that this one replaces, or "". A header that was merely copied does not count.
func (r Row) Replaces() string {
	if original := r.Headers[subscribers.ReplacesHeader]; original != "" && ReplacementID(original) == r.ID {
		return original
	}
	return ""
}

// The statuses of a row. They are stored in the table and appear in the admin API.
const (
	StatusPending     = "pending"     // committed, not known to be sent
	StatusDispatching = "dispatching" // sent, not settled
	StatusDispatched  = "dispatched"  // its owner's handler succeeded
	StatusFailed      = "failed"      // the last attempt failed; NextRetryAt is nil when exhausted
	StatusSkipped     = "skipped"     // skipped by an operator, or as a duplicate of another outbox's event
)

// A Row is an event in its outbox. outbox.Row is its public form, and documents the fields.
type Row struct {
	mesh.Event
	Seq          int64
	Status       string
	Attempt      int
	RetryCount   int
	NextRetryAt  *time.Time
	ErrorCode    string
	ErrorMessage string
	LockedBy     string
	LockedAt     *time.Time
	StartedAt    *time.Time
	Duration     time.Duration
	StreamSeq    int64
	DuplicateOf  string
	Unowned      bool
	Held         bool
	HeldBy       string
	CreatedAt    time.Time
	UpdatedAt    time.Time
	PublishedAt  *time.Time
	SettledAt    *time.Time
}

// timeColumn is an event's Time. The next_retry_at of a scheduled event is its due time; see [scheduledRows].
const timeColumn = `coalesce(o.occurred_at, case when o.status = 'scheduled' then greatest(o.next_retry_at, o.created_at) end, o.created_at)`

const RowColumns = `o.seq, o.id::text, o.consumer, o.event_type, o.aggregate_type, o.aggregate_id, coalesce(o.idempotency_key, ''),
	o.payload, o.content_type, o.headers, o.trace_id, o.max_retries, o.status, o.generation, o.attempt, o.retry_count, o.next_retry_at,
	coalesce(o.error_code, ''), coalesce(o.error_message, ''), coalesce(o.locked_by, ''), o.locked_at, o.started_at,
	coalesce(o.duration_ms, 0), coalesce(o.stream_seq, 0), coalesce(o.duplicate_of, ''), ` + unownedColumn + `,
	` + timeColumn + `, o.created_at, o.updated_at, o.published_at, o.settled_at`

func ScanRow(row pgx.CollectableRow) (Row, error) { return ScanColumns(row.Scan) }

func ScanHexRow(row pgx.CollectableRow) (Row, error) { return ScanHexColumns(row.Scan) }

// ScanColumns reads rowColumns.
func ScanColumns(scan anydriver.Scanner) (Row, error) {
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
	SetMaxRetries(&r.Event, maxRetries)
	return r, SetHeaders(&r.Event, headers)
}

// ErrNotFound is returned when the outbox has no event with the given id.
var ErrNotFound = errors.New("outbox: no such event")

// unownedColumn selects [Row].Unowned, also if row o has no column unowned: Postgres then takes unowned from the subquery
// absent, where it is null. Scheduled events lack the column, and so does a schema that is not migrated yet.
const unownedColumn = `(select (select unowned is true and status = 'dispatched' from (select o.*) r) from (select null::boolean as unowned) absent)`

// StatusScheduled is the status of an event that waits for its NotBefore. It is not in the outbox yet: outbox.ListScheduled
// finds it, outbox.Get and outbox.List do not.
const StatusScheduled = "scheduled"

// SharesPayload reports whether a row that was read with its payload has left that to the topic log.
func (r Row) SharesPayload() bool { return r.Status == StatusDispatched && r.Payload == nil }

// ScanSharedPayload reads the row of selectSharedPayload.
func (r *Row) ScanSharedPayload(scan anydriver.Scanner) error {
	var text *string
	err := scan(&text)
	if err == nil && text != nil {
		r.Payload, err = hex.DecodeString(*text)
	}
	return err
}
