package topiclog

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// The bounds of one transaction. Its consumers share the rows and the bytes, and each gets at least one event.
const (
	maxStepRows  = 2000
	maxStepBytes = store.MaxReadBytes
	maxConsumers = 100

	// copyLockTimeout is how long a copy waits for an open transaction that has written its key.
	copyLockTimeout = 100 * time.Millisecond
)

const (
	// checkPeriod is how long copying looks up ids and keys after a collision. Postgres logs each collision as an error.
	checkPeriod     = 10 * time.Minute
	uniqueViolation = "23505"
)

// keyPrefix starts a copy's key. Consumers have no "." in their names, so no two consumers or runs share a prefix.
const keyPrefix = `case e.run when 0 then e.consumer else e.consumer || '.' || e.run end`

// CopyKey is the key of the copy of event e. In run 0 it equals mesh.Keyf("%s:%s", consumer, key).
// It reads consumer, run and idempotency_key of a row named e.
const CopyKey = `(select case when length(k) > 128 then left(k, 95) || ':' || left(encode(sha256(convert_to(k, 'UTF8')), 'hex'), 32) else k end
	from (select ` + keyPrefix + ` || ':' || e.idempotency_key offset 0) x (k))`

// digestKey replaces CopyKey if an event of another consumer or type holds that.
const digestKey = keyPrefix + ` || '.key:' || left(encode(sha256(convert_to(e.event_type || ' ' || e.idempotency_key, 'UTF8')), 'hex'), 32)`

// eventKey replaces either if the copy of an earlier event still has it, whose key the log has forgotten.
const eventKey = keyPrefix + ` || '.event:' || e.id`

// IsCopyOfAnother tells whether row o is a copy, but not of the published event e.
const IsCopyOfAnother = `coalesce(left(o.id::text, 21) = left(o.headers ->> '` + mesh.PublishedIDHeader + `', 21)
	and o.headers ->> '` + mesh.PublishedIDHeader + `' <> e.id::text, false)`

// CopyOf is a lateral subquery for subscriber s's copy of the published event e. It finds the copy by its id, or else by
// its key: an event that was written with that key, for the same consumer and type, counts as the copy. The copy of an
// earlier event with that key does not.
const CopyOf = `lateral (
	select * from {{schema}}.outbox o where o.id = {{schema}}.topic_copy_id(e.id, s.consumer, s.run)
	union all
	select o.* from (select s.consumer, s.run, e.id, e.idempotency_key) e,
	lateral (select * from {{schema}}.outbox o where o.idempotency_key = ` + CopyKey + ` offset 0) o
	where o.consumer = s.consumer and o.event_type = s.event_type and not ` + IsCopyOfAnother + `
	limit 1)`

// holderOf is null if the key is free. Its holder is the 'same' action as event e if it has e's consumer and type, unless
// it is the copy of a 'former' event.
func holderOf(key string) string {
	return `(select case when (o.consumer, o.event_type) <> (e.consumer, e.event_type) then 'other' when ` + IsCopyOfAnother + ` then 'former' else 'same' end
		from {{schema}}.outbox o where o.idempotency_key = ` + key + `)`
}

// isWanted tells whether subscriber s gets a copy of event e.
const isWanted = `e.content_type <> '` + mesh.ErasedContentType + `' and e.numbered_at >= coalesce(s.start_at, '-infinity')`

// nextEvents selects the next c.events events of consumer c, across its types. A type whose events were deleted by hand
// yields a row without an id, which moves the place to the head.
const nextEvents = `
select *, coalesce(sum(size) over (order by position rows between unbounded preceding and 1 preceding), 0) as bytes_before
from (
	select s.consumer, s.event_type, s.run, e.id, e.tid, e.idempotency_key, e.size, e.wanted,
		coalesce(e.position, (select last_position from {{schema}}.topic t where t.event_type = s.event_type and last_position > s.place)) as position
	from {{schema}}.topic_subscriber s left join lateral (
		select id, ctid as tid, idempotency_key, position, octet_length(payload) as size,
			` + isWanted + ` as wanted
		from {{schema}}.topic_event e where e.event_type = s.event_type and e.position > s.place order by e.position limit c.events) e on true
	where s.consumer = c.consumer and not s.removed
	order by position limit c.events
) e where position is not null`

// candidates selects the next events for the consumers that the query {{consumers}} selects, with the ids and keys of
// their copies. $1 belongs to that query; $2 to $5 are the bounds.
const candidates = `
select e.*, {{schema}}.topic_copy_id(e.id, e.consumer, e.run) as copy_id, ` + CopyKey + ` as key
from (
	select consumer, greatest(least($2::int, $3::int / count(*) over ()), 1) as events, $4::bigint / count(*) over () as bytes
	from ({{consumers}} limit $5::int) c
) c, lateral (` + nextEvents + `) e
where e.bytes_before < c.bytes`

// uncheckedCopies assumes that the outbox has none of the ids and keys. Otherwise the insert fails.
const uncheckedCopies = `
select consumer, event_type, position, id, tid, size, copy_id, false as rekeyed, key, wanted is true as made from (` + candidates + `) e`

// checkedCopies looks up each id and key. Each "offset 0" makes Postgres compute a column once.
var checkedCopies = `
select consumer, event_type, position, id, tid, size, copy_id, (holder = 'other') is true as rekeyed,
	case when holder is null then key when 'former' in (holder, digest_holder) then ` + eventKey + ` when digest_holder is null then ` + digestKey + ` end as key,
	(wanted and ('same' in (holder, digest_holder)) is not true and (select true from {{schema}}.outbox o where o.id = e.copy_id) is null) is true as made
from (
	select e.*, case when holder = 'other' then ` + holderOf(digestKey) + ` end as digest_holder from (
		select e.*, case when key is not null then ` + holderOf("e.key") + ` end as holder from (` + candidates + ` offset 0) e offset 0
	) e offset 0
) e`

// insertCopies begins the insert of copies c of events e. It has no "on conflict", which would drop a copy whose seq or
// key collides unexpectedly. The transaction must fail then.
const insertCopies = `
insert into {{schema}}.outbox (` + store.WrittenColumns + `, log_position, logged_at)
select c.copy_id, c.consumer, e.event_type, e.aggregate_type, e.aggregate_id, c.key, e.payload, e.content_type,
	e.headers || jsonb_build_object('` + mesh.PublishedIDHeader + `', e.id), e.trace_id, e.max_retries, coalesce(e.occurred_at, e.created_at),
	e.position, e.numbered_at`

// copyEvents makes the copies that the query {{copies}} selects. It returns one row for each place that it moved.
//
// Payloads are fetched last, so that no sort carries them. The transaction takes its id before any row takes a seq, as
// the relay's search for gaps requires.
const copyEvents = `
with copies as materialized ({{copies}}),
inserted as (` + insertCopies + `
	from (select * from copies where case when made then pg_current_xact_id() is not null end order by position) c,
		lateral (select * from {{schema}}.topic_event where ctid = c.tid offset 0) e
	order by c.position
),
moves as materialized (
	select consumer, event_type, max(position) as place, count(*) filter (where made) as copies, coalesce(sum(size) filter (where made), 0) as bytes,
		count(*) filter (where made and rekeyed) as rekeyed, coalesce(min(id::text) filter (where made and rekeyed), '') as example
	from copies group by consumer, event_type
),
moved as (
	insert into {{schema}}.topic_subscriber (consumer, event_type, place) select consumer, event_type, place from moves
	on conflict (consumer, event_type) do update set place = excluded.place
)
select * from moves`

// copyStatements returns both forms of copyEvents for the consumers that a query selects, by whether they check.
func copyStatements(consumers string) map[bool]string {
	statement := func(copies string) string {
		return strings.Replace(strings.Replace(copyEvents, "{{copies}}", copies, 1), "{{consumers}}", consumers, 1)
	}
	return map[bool]string{false: statement(uncheckedCopies), true: statement(checkedCopies)}
}

// commitCopies commits the batch that build returns. Ids and keys are rarely taken, so the first attempt does not look
// them up. After a collision it builds the batch again with checks, and so do all steps for checkPeriod.
func (l *Log) commitCopies(ctx context.Context, build func(check bool) *pgx.Batch) error {
	if at := l.collidedAt.Load(); at == nil || time.Since(*at) > checkPeriod {
		err := l.commit(ctx, build(false))
		if store.SQLState(err) != uniqueViolation {
			return err
		}
		l.collidedAt.Store(new(time.Now()))
	}
	return l.commit(ctx, build(true))
}

// A move is the progress of one subscriber in one type.
type move struct {
	consumer, eventType string
	place               int64
	copies              int
	bytes               int64
	rekeyed             int    // copies whose key another event holds
	example             string // the id of one such published event
}

// queueCopy adds a statement made by copyStatements to a batch. Each consumer gets at most limit copies.
func (l *Log) queueCopy(batch *pgx.Batch, statement string, consumers []string, limit int, moves *[]move) {
	var m move
	l.queue(batch, statement, []any{consumers, limit, maxStepRows, maxStepBytes, maxConsumers},
		[]any{&m.consumer, &m.eventType, &m.place, &m.copies, &m.bytes, &m.rekeyed, &m.example}, func() { *moves = append(*moves, m) })
}

// applyMoves records committed moves. The caller holds l.mu.
func (l *Log) applyMoves(moves []move) {
	copies := 0
	for _, m := range moves {
		copies += m.copies
		if m.rekeyed > 0 {
			l.Metrics.rekeyed.Add(int64(m.rekeyed))
			l.Logger.Warn().Str("consumer", m.consumer).Str("type", m.eventType).Int("events", m.rekeyed).Str("event_id", m.example).
				Msg("published events are delivered under digest keys: other events have their keys")
		}
		s := l.all[m.consumer]
		if s == nil { // the table was changed by hand
			l.loaded.Store(false)
			continue
		}
		s.places[m.eventType] = m.place
		s.stoppedAt = time.Time{}
		s.unsettled.copies += m.copies
		s.unsettled.bytes += m.bytes
	}
	l.Metrics.copied.Add(int64(copies))
}
