package hold

import (
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/wire"
	"jetmesh/outbox/internal/store"
)

// setHeld is the SET clause that makes a row held. It also clears the error "held", which a stored row may have.
const setHeld = `status = 'pending', tracked_status = 'held', next_retry_at = null, updated_at = now(),
	error_code = nullif(o.error_code, '` + wire.CodeHeld + `'),
	error_message = case when o.error_code <> '` + wire.CodeHeld + `' then o.error_message end`

// holdRows hides its conditions from the planner in a case expression. With stale statistics, Postgres would otherwise
// lock all the rows again for each row.
const holdRows = `
update {{schema}}.outbox o set ` + setHeld + `
from unnest($1::bigint[], $2::int[]) as u (seq, generation)
where o.seq = u.seq and case when o.generation = u.generation
	then (o.status = 'pending' or o.tracked_status in ('retry', 'republish', 'redeliver'))
		and o.seq in (select l.seq from {{schema}}.outbox l where l.seq = any($1) for update skip locked) end
returning o.seq`

// QueueHold makes unpublished rows held, and adds their seqs to held. It leaves out rows that are locked or have
// changed.
func QueueHold(batch *pgx.Batch, schema store.Schema, rows []Row, held map[int64]bool) {
	seqs, generations := make([]int64, len(rows)), make([]int, len(rows))
	for i, r := range rows {
		seqs[i] = r.Seq
		generations[i] = r.Generation
	}
	batch.Queue(schema.SQL(holdRows), seqs, generations).Query(func(rows pgx.Rows) error {
		var seq int64
		_, err := pgx.ForEachRow(rows, []any{&seq}, func() error { held[seq] = true; return nil })
		return err
	})
}

// holdReturnedRows makes rows held whose messages a handler's process has returned unhandled. It ignores a message that
// a later publish has replaced. For a row that waits for a publish it does not compare stream_seq, which may belong to
// a lost stream.
const holdReturnedRows = `
update {{schema}}.outbox o set ` + setHeld + `,
	stream_seq = u.stream_seq, published_at = coalesce(o.published_at, u.published_at)
from unnest($1::uuid[], $2::int[], $3::int[], $4::bigint[], $5::timestamptz[]) as u (id, generation, attempt, stream_seq, published_at)
where o.id = u.id and case when o.generation = u.generation then o.attempt < u.attempt
	and (o.status in ('pending', 'dispatching') or o.status = 'failed' and o.next_retry_at is not null)
	and (u.stream_seq >= coalesce(o.stream_seq, 0) or o.tracked_status in ('held', 'replay', 'retry', 'republish', 'redeliver')) end`

// QueueReturned makes the rows of returned messages held, and adds their consumers to consumers. condition is appended
// to the statement's own; $1 holds the events' ids.
func QueueReturned(batch *pgx.Batch, schema store.Schema, returned []*wire.Outcome, condition string, consumers map[string]bool) {
	n := len(returned)
	ids, generations, attempts := make([]string, n), make([]int, n), make([]int, n)
	streamSeqs, published := make([]int64, n), make([]time.Time, n)
	for i, o := range returned {
		ids[i] = o.EventID
		generations[i] = o.Generation
		attempts[i] = o.Attempt
		streamSeqs[i] = int64(o.StreamSeq)
		published[i] = o.PublishedAt
	}
	statement := schema.SQL(holdReturnedRows + condition + ` returning o.consumer`)
	batch.Queue(statement, store.UUIDs(ids), generations, attempts, streamSeqs, published).Query(collectInto(consumers))
}

// selectConsumers lists the consumers that have held rows, by jumping from one to the next in the index
// outbox_tracked_consumer.
const selectConsumers = `
with recursive c (consumer) as (
	select ''::text
	union all
	select (select o.consumer from {{schema}}.outbox o where (o.tracked_status, o.consumer) > ('held', c.consumer) and o.tracked_status <= 'held'
		order by o.tracked_status, o.consumer limit 1)
	from c where c.consumer is not null
)
select consumer from c where consumer <> ''`

// QueueConsumers adds the consumers that have held rows to consumers.
func QueueConsumers(batch *pgx.Batch, schema store.Schema, consumers map[string]bool) {
	batch.Queue(schema.SQL(selectConsumers)).Query(collectInto(consumers))
}

func collectInto(set map[string]bool) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		var text string
		_, err := pgx.ForEachRow(rows, []any{&text}, func() error { set[text] = true; return nil })
		return err
	}
}
