package outbox

import (
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
)

// A SQLTx is an open transaction of database/sql, or of a library that is built on it:
//
//	database/sql, sqlc, sqlx   the transaction
//	GORM                       tx.Statement.ConnPool
//	bun                        the bun.Tx
//	ent                        the *ent.Tx of a client generated with feature sql/execquery
//
// The value must also have the methods Commit() error and Rollback() error. Other
// values, such as a *sql.DB or a *sql.Conn, are refused with a [mesh.FieldError]. If the value embeds a *sql.Tx,
// statements go directly to that.
type SQLTx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

func openSQL(tx SQLTx) (txConn, error) {
	conn, err := anydriver.SQLTx(tx)
	if err != nil {
		return txConn{}, refuseTx(err.Error())
	}
	return txConn{sqlTx{conn}, conn.DB}, nil
}

// sqlTx implements driver for database/sql. It sends arrays and bytes as text, the only form that all drivers agree on.
type sqlTx struct{ anydriver.SQL }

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
			json.RawMessage(in.headers[i]), e.TraceID, store.MaxRetriesColumn(e), store.TimeText(e.Time),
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
