package relay

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// publishable is the SQL condition for a row that needs a publish. Other rows are read without payload and headers.
const publishable = `(r.status = 'pending' or r.tracked_status in ('retry', 'republish', 'redeliver')) is true`

// itemColumns are the columns of an item, text columns first. Every value costs time in Postgres and in the relay, so a
// row's history is packed into one column that is null for a new row. The payload size is null unless the row is
// publishable. Empty headers are detected by their size, without parsing.
const itemColumns = `r.consumer, r.event_type, r.aggregate_type, r.aggregate_id, r.idempotency_key, r.content_type, r.trace_id,
	coalesce(r.tracked_status, case when r.status = 'dispatching' then r.status end),
	r.seq, r.id, coalesce(r.occurred_at, r.created_at), r.max_retries, r.log_position, r.logged_at,
	case when {{publishable}} then octet_length(r.payload) end,
	case when {{publishable}} and {{fits}} then r.payload end,
	case when pg_column_size(r.headers) > pg_column_size('{}'::jsonb) and {{publishable}} then r.headers end,
	case when (r.published_at is not null or r.next_retry_at is not null or r.stream_seq is not null or r.place is not null
		or (r.generation, r.retry_count, r.attempt) <> (0, 0, 0))
		and {{publishable}}
	then json_build_object('Published', r.published_at is not null, 'Early', r.next_retry_at > now(), 'StreamSeq', r.stream_seq,
		'Generation', r.generation, 'Failures', r.retry_count, 'Attempt', r.attempt, 'Status', r.status, 'Place', r.place) end`

// selectSmallRows reads up to $1 outbox rows in seq order. It leaves out any payload so large that $1 of them would
// exceed store.MaxReadBytes.
const selectSmallRows = `select ` + itemColumns + ` from {{from}} order by r.seq limit $1`

// selectLargeRows is selectSmallRows with every payload. It stops after the row that crosses store.MaxReadBytes.
// Summing the sizes makes it slower (measured: 8.8 instead of 5 µs per row).
const selectLargeRows = `select ` + itemColumns + ` from (
		select r.*, coalesce(sum(octet_length(r.payload)) filter (where {{publishable}}) over (order by r.seq rows between unbounded preceding and 1 preceding), 0) as before
		from {{from}} order by r.seq limit $1
	) r where r.before < {{bytes}} order by r.seq`

// forceIndexScans is for statements that read a few rows of a queue table in order. Such a table's statistics are stale
// within minutes, and Postgres would then scan the whole table or sort all matching rows.
const forceIndexScans = readcommitted.InIndexOrder

// forceGenericPlan is forceIndexScans plus a cached plan, for a statement that only one index can serve. With a limit
// as a parameter Postgres would otherwise plan every call, which takes longer than reading one event.
const forceGenericPlan = forceIndexScans + `, set_config('plan_cache_mode', 'force_generic_plan', true)`

// A rowQuery describes a read of outbox rows. Its from clause must name the rows r.
type rowQuery struct {
	from        string
	args        []any            // parameters from $2 on; $1 is limit
	publishable string           // the condition for rows to publish
	settings    string           // SQL that sets the planner's options for the read
	conn        *pgx.Conn        // a connection that already has these settings; nil means the pool
	first       func(*pgx.Batch) // adds statements to run before the read; may be nil
	limit       int              // maximum number of rows
	large       bool             // true to read with selectLargeRows, because large payloads are expected
}

// rowsRead is the result of a rowQuery.
type rowsRead struct {
	items []*item
	bytes int  // total size of the payloads
	more  bool // the row or byte limit was reached, so more rows may follow
	large bool // a payload was too large for selectSmallRows
}

func (r *reader) newQuery(from string, args ...any) rowQuery {
	return rowQuery{from: from, args: args, publishable: publishable, settings: forceIndexScans, limit: r.readLimit(), large: r.largePayloads}
}

// query reads rows. more reports that the row or byte limit was reached.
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
	text, fits := selectSmallRows, "octet_length(r.payload) <= "+strconv.Itoa(store.MaxReadBytes/q.limit)
	if q.large {
		text = strings.ReplaceAll(selectLargeRows, "{{bytes}}", strconv.Itoa(store.MaxReadBytes))
		fits = "true"
	}
	text = strings.ReplaceAll(text, "{{fits}}", fits)
	text = strings.ReplaceAll(text, "{{publishable}}", q.publishable)
	return strings.ReplaceAll(text, "{{from}}", q.from)
}

// statementOf returns the query's SQL from a cache. A session uses only a few distinct statements.
func (s *session) statementOf(q rowQuery) string {
	key := readStatementKey{q.from, q.publishable, q.limit, q.large}
	text, known := s.readStatements.Load(key)
	if !known {
		text = s.cfg.Schema.SQL(q.statement())
		s.readStatements.Store(key, text)
	}
	return text.(string)
}

type readStatementKey struct {
	from, publishable string
	limit             int
	large             bool
}

// sendRead runs a query and passes its rows to collect.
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
	if got.large && !q.large { // selectSmallRows left out payloads: read again with selectLargeRows
		q.large = true
		return s.readRows(ctx, q)
	}
	got.more = len(got.items) == q.limit || got.bytes >= store.MaxReadBytes
	return got, nil
}

// An itemRow is a reusable scan target for itemColumns.
type itemRow struct {
	seq                       int64
	id                        pgtype.UUID
	time, loggedAt            pgtype.Timestamptz
	position                  pgtype.Int8
	maxRetries                *int
	size                      pgtype.Int4
	payload, headers, history []byte
	texts                     []byte
}

const textColumnCount = 8

// targets returns the scan destinations. The text columns are nil, because item copies them all into one string.
func (r *itemRow) targets() []any {
	return append(make([]any, textColumnCount), &r.seq, &r.id, &r.time, &r.maxRetries, &r.position, &r.loggedAt, &r.size, &r.payload, &r.headers, &r.history)
}

func (r *itemRow) item(raw [][]byte, source string) (*item, error) {
	it := &item{seq: r.seq, publishable: r.size.Valid, due: true}
	e := &it.event
	r.texts = r.texts[:0]
	for _, text := range raw[:textColumnCount] {
		r.texts = append(r.texts, text...)
	}
	texts := string(r.texts)
	for i, field := range [textColumnCount]*string{&e.Consumer, &e.Type, &e.AggregateType, &e.AggregateID, &e.IdempotencyKey, &e.ContentType, &e.TraceID, &it.tracked} {
		*field = texts[:len(raw[i])]
		texts = texts[len(raw[i]):]
	}
	e.ID = uuid.UUID(r.id.Bytes).String()
	e.Source = source
	e.Time = r.time.Time
	e.Payload = r.payload
	e.Sequence = r.seq
	e.Position = r.position.Int64
	e.LoggedAt = r.loggedAt.Time
	if r.history != nil {
		var past struct {
			Published, Early              bool
			StreamSeq                     uint64
			Generation, Failures, Attempt int
			Status                        string
			Place                         int64
		}
		if err := json.Unmarshal(r.history, &past); err != nil {
			return nil, fmt.Errorf("decode the history of event %s: %w", e.ID, err)
		}
		it.publishedBefore = past.Published
		it.due = !past.Early
		it.streamSeq = past.StreamSeq
		e.Generation = past.Generation
		e.Failures = past.Failures
		e.LastAttempt = past.Attempt
		e.Sequence = cmp.Or(past.Place, r.seq)
		it.hasFailed = past.Status == store.StatusFailed
		it.returned = past.Status == store.StatusPending && it.tracked == store.TrackRedeliver
	}
	e.Republished = it.tracked == store.TrackRepublish || it.isRedelivery()
	if e.Republished {
		it.lostSeq = it.streamSeq
	}
	store.SetMaxRetries(e, r.maxRetries)
	return it, store.SetHeaders(e, r.headers)
}
