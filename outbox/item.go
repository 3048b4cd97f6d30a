package outbox

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/readcommitted"
	"jetmesh/mesh"
)

// An item is a row on its way into the stream.
type item struct {
	seq       int64
	publish   bool   // it is pending, or due again by an operator's word
	published bool   // before now, under an older generation
	due       bool   // it does not wait for a retry
	tracked   string // the row's tracked_status
	event     mesh.Event

	size        int    // what it takes of bytesInFlight; 0: nothing yet
	msgID       string // under which it was published last
	tries       int    // publishes whose fate is unknown, or that the server refused
	refusals    int    // of them those for its own sake
	notBefore   time.Time
	streamSeq   uint64 // of its latest message
	publishedAt time.Time
	lost        uint64 // the message that it is published in place of; 0: none
	settled     bool   // an outcome came before the mark
	ordered     bool   // its consumer's owner keeps the order
	done        bool   // nobody owns its consumer: taps only, which send no outcome
}

// Rows that are not to be published are read for their number alone.
const publishable = `(r.status = 'pending' or r.tracked_status in ('retry', 'republish', 'redeliver')) is true`

// itemColumns are a row's, with its payload only under a further condition.
const itemColumns = `r.seq, {{publishable}}, r.published_at is not null, coalesce(r.next_retry_at <= now(), true), coalesce(r.tracked_status, ''), coalesce(r.stream_seq, 0), r.id::text, r.consumer, r.event_type, r.aggregate_type, r.aggregate_id, coalesce(r.idempotency_key, ''),
	case when {{publishable}}{{and}} then r.payload end, r.content_type, r.headers, r.trace_id, r.max_retries, r.generation, r.retry_count, r.attempt, coalesce(r.occurred_at, r.created_at),
	{{publishable}} and octet_length(r.payload) > {{small}}`

// Every read is bounded by rows and by bytes.
const readBytes = 16 << 20

// readSmall is a query of outbox rows, in the order of seq, without the payload of those with which it could exceed the bound on
// bytes. Its first parameter is the number of rows.
const readSmall = `select ` + itemColumns + ` from {{from}} order by r.seq limit $1`

// readLarge is the same with every payload; the row that crosses the bound is the last. To add up the sizes takes Postgres nearly as
// long as the rows themselves (measured: 8.8 instead of 5 µs a row).
const readLarge = `select ` + itemColumns + ` from (
		select r.*, sum(octet_length(r.payload)) over (order by r.seq rows unbounded preceding) - octet_length(r.payload) as before
		from {{from}} order by r.seq limit $1
	) r where r.before < {{bytes}} order by r.seq`

func (r *reader) scanItem(row pgx.CollectableRow, large *bool) (*item, error) {
	it := &item{}
	e := &it.event
	var headers []byte
	var maxRetries *int
	err := row.Scan(&it.seq, &it.publish, &it.published, &it.due, &it.tracked, &it.streamSeq, &e.ID, &e.Consumer, &e.Type, &e.AggregateType, &e.AggregateID, &e.IdempotencyKey,
		&e.Payload, &e.ContentType, &headers, &e.TraceID, &maxRetries, &e.Generation, &e.Failures, &e.LastAttempt, &e.Time, large)
	if err != nil {
		return nil, err
	}
	e.Source = r.sourceID
	if e.Republished = it.tracked == trackRepublish || it.tracked == trackRedeliver; e.Republished {
		it.lost = it.streamSeq
	}
	setMaxRetries(e, maxRetries)
	return it, setHeaders(e, headers)
}

// query reads rows; more reports that a bound cut them off.
func (r *reader) query(ctx context.Context, from string, args ...any) (items []*item, more bool, err error) {
	return r.queryOf(ctx, publishable, from, args...)
}

// queryOf is query with another rule for which rows to publish.
func (r *reader) queryOf(ctx context.Context, publishable, from string, args ...any) (items []*item, more bool, err error) {
	if !r.large {
		const small = " and not octet_length(r.payload) > {{small}}"
		if items, r.large, err = r.readRows(ctx, readSmall, small, publishable, from, args); err != nil || !r.large {
			return items, len(items) == r.cfg.BatchSize, err
		}
	}
	if items, r.large, err = r.readRows(ctx, readLarge, "", publishable, from, args); err != nil {
		return nil, false, err
	}
	bytes := 0
	for _, it := range items {
		bytes += len(it.event.Payload)
	}
	return items, len(items) == r.cfg.BatchSize || bytes >= readBytes, nil
}

// alongIndexes is for statements that read a few rows of a queue, in order. Statistics of a queue are wrong within minutes, and by them
// Postgres would read the whole table, or all rows that match to sort them.
const alongIndexes = `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('enable_sort', 'off', true),
	set_config('enable_incremental_sort', 'off', true), set_config('jit', 'off', true)`

// readRows reports whether one of the rows was large: with a batch of such, the bound on bytes could be exceeded.
func (r *reader) readRows(ctx context.Context, query, and, publishable, from string, args []any) (items []*item, large bool, err error) {
	small := strconv.Itoa(readBytes / r.cfg.BatchSize)
	query = strings.NewReplacer("{{and}}", strings.ReplaceAll(and, "{{small}}", small), "{{small}}", small, "{{bytes}}", strconv.Itoa(readBytes), "{{publishable}}", publishable, "{{from}}", from).Replace(query)
	batch := readcommitted.NewBatch()
	batch.Queue(alongIndexes)
	batch.Queue(r.cfg.Schema.sql(query), append([]any{r.cfg.BatchSize}, args...)...).Query(func(rows pgx.Rows) error {
		items, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (*item, error) {
			var is bool
			it, err := r.scanItem(row, &is)
			large = large || is
			return it, err
		})
		return err
	})
	if err := r.db.Send(ctx, batch); err != nil {
		return nil, false, fmt.Errorf("read rows: %w", err)
	}
	return items, large, nil
}
