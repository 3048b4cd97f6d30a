package line

import (
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/store"
)

// mayBeHeld is the condition that row o waits for a publish, and is not held yet. The case expression hides it from the
// planner, which expects no such row.
const mayBeHeld = `case when o.tracked_status is distinct from 'held'
	then o.status = 'pending' or o.tracked_status in ('retry', 'republish', 'redeliver') and (o.next_retry_at > now()) is not true end`

// Hold makes the rows with the seqs $1 held, if they wait for a publish. It returns those that it must leave because they are
// locked.
const Hold = `
with held as (
	update {{schema}}.outbox o set status = 'pending', tracked_status = 'held', next_retry_at = null, after_published = null, updated_at = now()
	where o.seq = any(array(select o.seq from {{schema}}.outbox o where o.seq = any($1::bigint[]) and ` + mayBeHeld + ` for update skip locked))
	returning o.seq
)
select array(select o.seq from {{schema}}.outbox o where o.seq = any(array(select unnest($1::bigint[]) except select seq from held)) and ` + mayBeHeld + `)`

// TrackHeads gives the heads with the seqs $1 a tracked_status, so that the table shows what their held followers wait for.
const TrackHeads = `
update {{schema}}.outbox o set tracked_status = o.status where o.seq = any(array(
	select o.seq from {{schema}}.outbox o where o.seq = any($1::bigint[]) and case when o.tracked_status is null then o.status in ('pending', 'dispatching') end
	for update skip locked))`

// returnRows ignores a message that a later publish has replaced. For a row that waits for a publish it does not compare
// stream_seq, which may belong to a lost stream.
const returnRows = `
update {{schema}}.outbox o set status = 'pending', tracked_status = 'redeliver', next_retry_at = null, updated_at = now(),
	stream_seq = u.stream_seq, published_at = coalesce(o.published_at, u.published_at)
from unnest($1::uuid[], $2::int[], $3::int[], $4::bigint[], $5::timestamptz[]) as u (id, generation, attempt, stream_seq, published_at)
where o.id = u.id and case when o.generation = u.generation then o.attempt < u.attempt
	and (o.status in ('pending', 'dispatching') or o.status = 'failed' and o.next_retry_at is not null)
	and (u.stream_seq >= coalesce(o.stream_seq, 0) or o.tracked_status in ('held', 'replay', 'retry', 'republish', 'redeliver')) end`

// QueueReturned flags the rows of returned messages for another publish. condition is appended to the statement's own; $1
// holds the events' ids.
func QueueReturned(batch *pgx.Batch, schema store.Schema, returned []*wire.Outcome, condition string) {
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
	batch.Queue(schema.SQL(returnRows+condition), store.UUIDs(ids), generations, attempts, streamSeqs, published)
}

// Release makes up to $2 held rows of the unordered consumer $1 wait for a publish. They become replays, because the relay
// looks only for those pending rows that it has passed over itself.
const Release = `
update {{schema}}.outbox o set updated_at = now(), after_published = null, tracked_status = case when o.published_at is null then 'replay' else 'redeliver' end
where o.seq = any(array(
	select o.seq from {{schema}}.outbox o where o.tracked_status = any(array['held']) and o.tracked_status is not null and o.consumer between $1::text and $1::text
	order by o.tracked_status, o.consumer, o.seq limit $2 for update skip locked))`

// LetPass makes the exhausted events of the consumers $1 hold nothing until they are replayed. Of the consumers $2, whose
// events have held before, it takes only those that a later event has overtaken.
const LetPass = `
update {{schema}}.outbox o set passed_in = o.generation where o.seq = any(array(
	select r.seq from unnest($1::text[]) c, lateral (
		select r.seq from {{schema}}.outbox r
		where r.tracked_status = any(array['failed']) and r.tracked_status is not null and r.consumer between c and c and r.next_retry_at is null
			and (c <> all($2::text[]) or (select true from {{schema}}.outbox p
				where p.aggregate_id = any(array[r.aggregate_id]) and p.seq > r.seq and p.status = 'dispatched' and p.attempt > 0 and ` + joinsLineOfR + `
				order by p.aggregate_id, p.seq limit 1))
		order by r.tracked_status, r.consumer, r.seq for update of r skip locked) r))`
