package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// Rows that are not to be published are read for their number alone.
const publishable = `(r.status = 'pending' or r.tracked_status in ('retry', 'republish', 'redeliver')) is true`

// itemColumns begin with the texts. Each value costs both sides time, so a row's history is one column, and null for a new row.
// The payload's size is null for a row that is not to be published. Empty headers are told by their size, without parsing them.
const itemColumns = `r.consumer, r.event_type, r.aggregate_type, r.aggregate_id, r.idempotency_key, r.content_type, r.trace_id, r.tracked_status,
	r.seq, r.id, coalesce(r.occurred_at, r.created_at), r.max_retries,
	case when {{publishable}} then octet_length(r.payload) end,
	case when {{publishable}} and {{fits}} then r.payload end,
	case when pg_column_size(r.headers) > pg_column_size('{}'::jsonb) and {{publishable}} then r.headers end,
	case when (r.published_at is not null or r.next_retry_at is not null or r.stream_seq is not null or (r.generation, r.retry_count, r.attempt) <> (0, 0, 0))
		and {{publishable}}
	then json_build_object('Published', r.published_at is not null, 'Early', r.next_retry_at > now(), 'StreamSeq', r.stream_seq,
		'Generation', r.generation, 'Failures', r.retry_count, 'Attempt', r.attempt) end`

// readSmall is a query of outbox rows, in the order of seq, without the payload of those with which it could exceed the bound on
// bytes. Its first parameter is the number of rows.
const readSmall = `select ` + itemColumns + ` from {{from}} order by r.seq limit $1`

// readLarge is the same with every payload; the row that crosses the bound is the last. To add up the sizes takes Postgres nearly as
// long as the rows themselves (measured: 8.8 instead of 5 µs a row).
const readLarge = `select ` + itemColumns + ` from (
		select r.*, coalesce(sum(octet_length(r.payload)) filter (where {{publishable}}) over (order by r.seq rows between unbounded preceding and 1 preceding), 0) as before
		from {{from}} order by r.seq limit $1
	) r where r.before < {{bytes}} order by r.seq`

// forceIndexScans is for statements that read a few rows of a queue, in order. Statistics of a queue are wrong within minutes, and by them
// Postgres would read the whole table, or all rows that match to sort them.
const forceIndexScans = `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('enable_sort', 'off', true),
	set_config('enable_incremental_sort', 'off', true), set_config('jit', 'off', true)`

// forceGenericPlan is forceIndexScans for a statement that only one index can serve. With a limit as a parameter Postgres would plan
// it at every call, which takes longer than reading one event.
const forceGenericPlan = forceIndexScans + `, set_config('plan_cache_mode', 'force_generic_plan', true)`

// A rowQuery reads the rows r of a from clause.
type rowQuery struct {
	from        string
	args        []any            // from $2 on
	publishable string           // the condition for rows to publish
	settings    string           // the statement that steers the planner
	conn        *pgx.Conn        // has these settings already; nil: the pool
	first       func(*pgx.Batch) // queues further statements before the read; may be nil
	limit       int              // rows
	large       bool             // large payloads are expected
}

// rowsRead is the result of a rowQuery.
type rowsRead struct {
	items []*item
	bytes int  // of their payloads
	more  bool // a bound cut the rows off
	large bool // a full read of payloads like one of these would exceed MaxReadBytes
}

func (r *reader) newQuery(from string, args ...any) rowQuery {
	return rowQuery{from: from, args: args, publishable: publishable, settings: forceIndexScans, limit: r.readLimit(), large: r.largePayloads}
}

// query reads rows; more reports that a bound cut them off.
func (r *reader) query(ctx context.Context, from string, args ...any) (items []*item, more bool, err error) {
	got, err := r.readRows(ctx, r.newQuery(from, args...))
	r.recordSizes(got)
	return got.items, got.more, err
}

func (r *reader) recordSizes(got rowsRead) {
	if len(got.items) > 0 {
		r.largePayloads = got.large
	}
}

func (q rowQuery) statement() string {
	text, fits := readSmall, "octet_length(r.payload) <= "+strconv.Itoa(store.MaxReadBytes/q.limit)
	if q.large {
		text, fits = strings.ReplaceAll(readLarge, "{{bytes}}", strconv.Itoa(store.MaxReadBytes)), "true"
	}
	text = strings.ReplaceAll(text, "{{fits}}", fits)
	text = strings.ReplaceAll(text, "{{publishable}}", q.publishable)
	return strings.ReplaceAll(text, "{{from}}", q.from)
}

// statementOf builds each statement once. A session has few kinds of reads, in few sizes.
func (s *session) statementOf(q rowQuery) string {
	key := readKind{q.from, q.publishable, q.limit, q.large}
	text, known := s.readStatements.Load(key)
	if !known {
		text = s.cfg.Schema.SQL(q.statement())
		s.readStatements.Store(key, text)
	}
	return text.(string)
}

type readKind struct {
	from, publishable string
	limit             int
	large             bool
}

// sendRead gives the rows of a query to collect.
func (s *session) sendRead(ctx context.Context, q rowQuery, collect func(pgx.Rows) error) error {
	statement, args := s.statementOf(q), append([]any{q.limit}, q.args...)
	if q.conn != nil {
		rows, err := q.conn.Query(ctx, statement, args...)
		if err != nil {
			return err
		}
		return collect(rows)
	}
	batch := readcommitted.NewBatch()
	batch.Queue(q.settings)
	if q.first != nil {
		q.first(batch)
	}
	batch.Queue(statement, args...).Query(collect)
	return s.db.Send(ctx, batch)
}

func (s *session) readRows(ctx context.Context, q rowQuery) (got rowsRead, err error) {
	err = s.sendRead(ctx, q, func(rows pgx.Rows) error {
		var row itemRow
		_, err := pgx.ForEachRow(rows, row.targets(), func() error {
			it, err := row.item(rows.RawValues(), s.sourceID)
			got.items = append(got.items, it)
			got.large = got.large || int(row.size.Int32) > store.MaxReadBytes/q.limit
			got.bytes += int(row.size.Int32)
			return err
		})
		return err
	})
	if err != nil {
		return rowsRead{}, fmt.Errorf("read rows: %w", err)
	}
	if got.large && !q.large { // payloads are missing
		q.large = true
		return s.readRows(ctx, q)
	}
	got.more = len(got.items) == q.limit || got.bytes >= store.MaxReadBytes
	return got, nil
}

// An itemRow receives itemColumns, one row after the other.
type itemRow struct {
	seq                       int64
	id                        pgtype.UUID
	time                      pgtype.Timestamptz
	maxRetries                *int
	size                      pgtype.Int4
	payload, headers, history []byte
	texts                     []byte
}

const itemTexts = 8

// targets skip the texts, which item copies into one string.
func (r *itemRow) targets() []any {
	return append(make([]any, itemTexts), &r.seq, &r.id, &r.time, &r.maxRetries, &r.size, &r.payload, &r.headers, &r.history)
}

func (r *itemRow) item(raw [][]byte, source string) (*item, error) {
	it := &item{seq: r.seq, publishable: r.size.Valid, due: true}
	e := &it.event
	r.texts = r.texts[:0]
	for _, text := range raw[:itemTexts] {
		r.texts = append(r.texts, text...)
	}
	texts := string(r.texts)
	for i, field := range [itemTexts]*string{&e.Consumer, &e.Type, &e.AggregateType, &e.AggregateID, &e.IdempotencyKey, &e.ContentType, &e.TraceID, &it.tracked} {
		*field, texts = texts[:len(raw[i])], texts[len(raw[i]):]
	}
	e.ID, e.Source, e.Time, e.Payload = uuid.UUID(r.id.Bytes).String(), source, r.time.Time, r.payload
	e.Sequence = r.seq
	if r.history != nil {
		var past struct {
			Published, Early              bool
			StreamSeq                     uint64
			Generation, Failures, Attempt int
		}
		if err := json.Unmarshal(r.history, &past); err != nil {
			return nil, fmt.Errorf("decode the history of event %s: %w", e.ID, err)
		}
		it.publishedBefore, it.due, it.streamSeq = past.Published, !past.Early, past.StreamSeq
		e.Generation, e.Failures, e.LastAttempt = past.Generation, past.Failures, past.Attempt
	}
	if e.Republished = it.tracked == store.TrackRepublish || it.tracked == store.TrackRedeliver; e.Republished {
		it.lostSeq = it.streamSeq
	}
	store.SetMaxRetries(e, r.maxRetries)
	return it, store.SetHeaders(e, r.headers)
}

// readSettings gives a session the settings that package readcommitted and forceGenericPlan give a transaction. Older servers lack some.
// It sets nothing behind a proxy, which reports another process id than $1 and may pass the session on.
const readSettings = `
select set_config(name, value, false) from (values
	('default_transaction_isolation', 'read committed'), ('datestyle', 'ISO'), ('bytea_output', 'hex'), ('standard_conforming_strings', 'on'),
	('statement_timeout', '1min'), ('lock_timeout', '0'), ('transaction_timeout', '0'), ('idle_session_timeout', '0'),
	('enable_seqscan', 'off'), ('enable_bitmapscan', 'off'), ('enable_sort', 'off'), ('enable_incremental_sort', 'off'), ('jit', 'off'),
	('plan_cache_mode', 'force_generic_plan')
) s (name, value) where current_setting(name, true) is not null and pg_backend_pid() = $1::bigint`

// readTimeout bounds a read of new rows. Its connection may die silently while the pool keeps renewing the lease.
const readTimeout = time.Minute

// openReadConn takes a connection out of the pool for reading new rows. There a read is one statement instead of five, which
// shortens the latency of every event. Behind a proxy it returns nil, and reads use the pool.
func (l *lease) openReadConn(ctx context.Context) (*pgx.Conn, error) {
	r := l.relay
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	pooled, err := r.db.Pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	conn := pooled.Hijack()
	tag, err := conn.Exec(ctx, readSettings, int64(conn.PgConn().PID()))
	if err == nil && tag.RowsAffected() == 0 {
		closeConn(conn)
		return nil, nil
	}
	if err == nil {
		// After a failover the pool may still hold connections to the former primary, which never shows a new row.
		check := l.fenced(leaseRenewInterval())
		check.Queue("commit")
		err = fenceError(conn.SendBatch(ctx, check).Close())
	}
	if err != nil {
		closeConn(conn)
		return nil, fmt.Errorf("set up the connection for reading: %w", err)
	}
	return conn, nil
}

func closeConn(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn.Close(ctx)
}

// An item is a row on its way into the stream.
type item struct {
	seq             int64
	publishable     bool   // it is pending, or due again by an operator's word
	publishedBefore bool   // before now, under an older generation
	due             bool   // it does not wait for a retry
	tracked         string // the row's tracked_status
	event           mesh.Event

	size       int    // what it takes of maxBytesInFlight; 0: nothing yet
	msgID      string // under which it was published last
	tries      int    // publishes whose fate is unknown, or that the server refused
	refusals   int    // of them those for its own sake
	notBefore  time.Time
	streamSeq  uint64 // of its latest message
	lostSeq    uint64 // the message that it is published in place of; 0: none
	ordered    bool   // its consumer's owner keeps the order
	unowned    bool   // its message is for taps alone
	owner      string // the subscription that owned its consumer last
	leadsBatch bool   // it is the first in a batch of its aggregate

	row *inFlightRow // set when the publisher takes the item
}
