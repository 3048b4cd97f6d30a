package outbox

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// WriteSQL is [Write] for a database/sql transaction, with the same guarantees. It takes one statement, and one more if
// the event existed. The driver needs only parameters $1, $2, … and the types of database/sql; github.com/lib/pq and
// github.com/jackc/pgx/v5/stdlib both work.
//
// Postgres errors have the driver's own types. A sleeping relay is notified inside the transaction. [InTx] and this
// package's reads, such as [Get] and [List], need pgx.
func WriteSQL(ctx context.Context, tx *sql.Tx, event mesh.Event) (Written, error) {
	return DefaultSchema.WriteSQL(ctx, tx, event)
}

// WriteManySQL is [WriteMany] in a transaction of database/sql.
func WriteManySQL(ctx context.Context, tx *sql.Tx, events []mesh.Event) ([]Written, error) {
	return DefaultSchema.WriteManySQL(ctx, tx, events)
}

// WriteSQL is [WriteSQL] for this schema.
func (s Schema) WriteSQL(ctx context.Context, tx *sql.Tx, event mesh.Event) (Written, error) {
	written, err := s.WriteManySQL(ctx, tx, []mesh.Event{event})
	return singleResult(written), err
}

// WriteManySQL is [WriteManySQL] for this schema.
func (s Schema) WriteManySQL(ctx context.Context, tx *sql.Tx, events []mesh.Event) ([]Written, error) {
	return s.writeSQL(ctx, tx, outboxTarget, events)
}

func (s Schema) writeSQL(ctx context.Context, tx *sql.Tx, to *insertTarget, events []mesh.Event) ([]Written, error) {
	in, err := s.prepare(ctx, to, events)
	if in == nil {
		return nil, err
	}
	return s.write(ctx, sqlTx{tx}, in, true)
}

// sqlTx implements driver for database/sql. It sends arrays and bytes as text, the only form that all drivers agree on.
type sqlTx struct{ tx *sql.Tx }

func (d sqlTx) query(ctx context.Context, statement string, args []any, fn func(scan scanner) error) error {
	rows, err := d.tx.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := fn(rows.Scan); err != nil {
			return err
		}
	}
	return rows.Err()
}

func (sqlTx) payload(data []byte) (string, any) {
	return `decode($8::text, 'base64')`, base64.StdEncoding.EncodeToString(data)
}

// A jsonRow is one event in the JSON parameter of a multi-event insert. The payload is encoded as base64.
type jsonRow struct {
	ID             string          `json:"id"`
	Consumer       string          `json:"consumer"`
	Type           string          `json:"event_type"`
	AggregateType  string          `json:"aggregate_type"`
	AggregateID    string          `json:"aggregate_id"`
	IdempotencyKey string          `json:"idempotency_key,omitempty"`
	Payload        []byte          `json:"payload"`
	ContentType    string          `json:"content_type"`
	Headers        json.RawMessage `json:"headers"`
	TraceID        string          `json:"trace_id"`
	MaxRetries     *int            `json:"max_retries"`
	OccurredAt     *string         `json:"occurred_at"`
}

func (d sqlTx) input(in *writeInput) (string, []any, error) {
	rows := make([]jsonRow, len(in.events))
	for i := range rows {
		e := &in.events[i]
		rows[i] = jsonRow{
			e.ID, e.Consumer, e.Type, e.AggregateType, e.AggregateID, e.IdempotencyKey, e.Payload, e.ContentType,
			json.RawMessage(in.headers[i]), e.TraceID, store.MaxRetriesColumn(e), timeText(e.Time),
		}
	}
	data, err := json.Marshal(rows)
	if err != nil {
		return "", nil, fmt.Errorf("outbox: encode events: %w", err)
	}
	return `select id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, decode(payload, 'base64'), content_type, headers, trace_id, max_retries, occurred_at, ord
	from rows from (json_to_recordset($2::json) as (id uuid, consumer text, event_type text, aggregate_type text, aggregate_id text, idempotency_key text, payload text,
		content_type text, headers jsonb, trace_id text, max_retries int, occurred_at timestamptz)) with ordinality
		as r (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at, ord)`, []any{string(data)}, nil
}

// timeText formats a time for Postgres, or returns nil for the zero time. Postgres has no year 0, so that becomes 1 BC.
func timeText(t time.Time) *string {
	if t.IsZero() {
		return nil
	}
	text := t.UTC().Format("2006-01-02T15:04:05.000000Z")
	if year, rest, _ := strings.Cut(text, "-"); year == "0000" {
		text = "0001-" + rest + " BC"
	}
	return &text
}
