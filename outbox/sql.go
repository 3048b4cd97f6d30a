package outbox

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/inbox"
	"jetmesh/outbox/internal/store"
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

func checkSQLTx(tx SQLTx) (anydriver.SQL, error) {
	conn, err := anydriver.SQLTx(tx)
	if err != nil {
		return conn, fmt.Errorf("outbox: %w", &mesh.FieldError{Field: "tx", Reason: err.Error()})
	}
	return conn, nil
}

// OnceSQL is [Once] for database/sql, with the same guarantees. It is tested with github.com/jackc/pgx/v5/stdlib,
// github.com/lib/pq and bun's pgdriver. OnceSQL adds four round trips per event: BEGIN, the note, COMMIT, and asking
// whether it took effect, which not every driver reports.
//
// Each running handler holds one of db's connections. database/sql keeps only two idle connections by default, so call
// SetMaxIdleConns with the subscription's Concurrency.
func OnceSQL[T any](db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return OnceSQLIn(DefaultSchema, db, consumer, eventType, fn)
}

// OnceSQLIn is [OnceSQL] for another schema.
func OnceSQLIn[T any](s Schema, db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	o := s.onceSQLDB(db)
	return o.Bind(mesh.On(consumer, eventType, inbox.Handler(o, fn)))
}

// OnceTopicSQL is [OnceTopic] for database/sql; see [OnceSQL].
func OnceTopicSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return OnceTopicSQLIn(DefaultSchema, db, consumer, topic, fn)
}

// OnceTopicSQLIn is [OnceTopicSQL] for another schema.
func OnceTopicSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	o := s.onceSQLDB(db)
	return o.Bind(mesh.OnTopic(consumer, topic, inbox.Handler(o, fn)))
}

// OnceRawSQL is [OnceRaw] for database/sql; see [OnceSQL].
func OnceRawSQL(db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return DefaultSchema.OnceRawSQL(db, consumer, eventType, fn)
}

// OnceRawSQL is [OnceRawSQL] for this schema.
func (s Schema) OnceRawSQL(db *sql.DB, consumer, eventType string, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	o := s.onceSQLDB(db)
	return o.Bind(mesh.OnRaw(consumer, eventType, inbox.Handler(o, fn)))
}

// SubscribeSQL is [Subscribe] for database/sql; see [OnceSQL].
func SubscribeSQL[T any](db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return SubscribeSQLIn(DefaultSchema, db, consumer, topic, from, fn)
}

// SubscribeSQLIn is [SubscribeSQL] for another schema.
func SubscribeSQLIn[T any](s Schema, db *sql.DB, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return OnceTopicSQLIn(s, db, consumer, topic, fn).Subscribed(sibling.Only, from)
}

// FirstDelivery notes a delivery in the caller's transaction, and reports whether the event is still to be handled. It
// gives the guarantee of [Once] to a handler made with [mesh.On] or [mesh.Subscribe] whose library opens the
// transaction. It takes one round trip.
//
// Call it once, before the transaction's other work, with the delivery that the handler received. If first is false,
// change nothing and return nil. If any statement or the commit fails, return that error: the next attempt finds the
// note if the transaction did commit. If the event is running elsewhere, FirstDelivery waits for that transaction. It
// refuses the transaction of an [OnceSQL] handler, which already has the note.
//
// Never ignore a statement's error. Postgres then rolls back at COMMIT, and bun's pgdriver reports that as a success.
// Only [OnceSQL], which commits by itself, can notice it.
//
// In a handler made with [mesh.OnBatch], call [mesh.BatchDelivery.Fail] before the commit. It rolls tx back, so that
// the failed event keeps no note, and the other events run again. Once a note has committed, its event counts as handled.
//
// Its notes are those of Once, so a handler can change between the two. Moves, rebuilds and restored backups treat them
// alike. Unlike with Once, the wait for a connection counts against the subscription's Timeout, and above read
// committed, meeting a concurrent run costs an attempt.
func FirstDelivery[T any](ctx context.Context, tx SQLTx, d mesh.Delivery[T]) (first bool, err error) {
	return FirstDeliveryIn(ctx, DefaultSchema, tx, d)
}

// FirstDeliveryIn is [FirstDelivery] for another schema.
func FirstDeliveryIn[T any](ctx context.Context, s Schema, tx SQLTx, d mesh.Delivery[T]) (first bool, err error) {
	conn, err := checkSQLTx(tx)
	if err := cmp.Or(err, s.Check(), store.CheckUUID("id", d.ID)); err != nil {
		return false, err
	}
	if inbox.IsNoted(ctx, conn) { // the note would be found, and the handler would skip every event
		return false, fmt.Errorf("outbox: %w", &mesh.FieldError{Field: "tx", Reason: "was begun by OnceSQL, which has noted the event: remove the call of FirstDelivery"})
	}
	note := inbox.Note{Schema: store.Schema(s), Subscription: d.Subscription, Event: &d.Event}
	xid, name, err := note.InsertSQL(ctx, conn)
	if xid != "" || err != nil { // an error breaks the transaction, which not every driver's Commit reports
		d.NotedBy(sibling.Only, conn.DB.(sqldriver.Tx), xid)
	}
	if err != nil {
		return false, note.Failed(s.explainMissing(err))
	}
	d.NotedIn(sibling.Only, name)
	return xid != "", nil
}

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

// WriteEventsSQL is [WriteManySQL] for any [SQLTx], such as a transaction of GORM, bun or ent.
func WriteEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return DefaultSchema.WriteEventsSQL(ctx, tx, events...)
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

// WriteEventsSQL is [WriteEventsSQL] for this schema.
func (s Schema) WriteEventsSQL(ctx context.Context, tx SQLTx, events ...mesh.Event) ([]Written, error) {
	return s.writeSQL(ctx, tx, outboxTarget, events)
}

func (s Schema) writeSQL(ctx context.Context, tx SQLTx, to *insertTarget, events []mesh.Event) ([]Written, error) {
	conn, err := checkSQLTx(tx)
	if err != nil && len(events) > 0 {
		return nil, err
	}
	in, err := s.prepare(ctx, conn.DB, to, events)
	if in == nil {
		return nil, err
	}
	return s.write(ctx, sqlTx{conn}, in, true)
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
