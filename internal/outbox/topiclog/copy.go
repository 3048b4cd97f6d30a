package topiclog

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// These constants limit one copying transaction. The rows and bytes are divided among its consumers, but each consumer
// gets at least one event.
const (
	maxStepRows  = 2000
	maxStepBytes = store.MaxReadBytes
	maxConsumers = 100

	// copyLockTimeout is how long the insert of a copy waits for an open transaction that has written the same
	// idempotency key.
	copyLockTimeout = 100 * time.Millisecond
)

const (
	// checkPeriod is how long after a unique violation the copying statements look up ids and keys before they insert.
	// Retrying after each violation would be noisy, because Postgres logs every violation as an error.
	checkPeriod = 10 * time.Minute
)

// keyPrefix starts a copy's key. Consumers have no "." in their names, so no two consumers or runs share a prefix.
const keyPrefix = `case e.run when 0 then e.consumer else e.consumer || '.' || e.run end`

// CopyKey is the SQL expression for the idempotency key of a copy. It reads the columns consumer, run and
// idempotency_key of a row named e. In run 0 it equals mesh.Keyf("%s:%s", consumer, key).
const CopyKey = `(select case when length(k) > 128 then left(k, 95) || ':' || left(encode(sha256(convert_to(k, 'UTF8')), 'hex'), 32) else k end
	from (select ` + keyPrefix + ` || ':' || e.idempotency_key offset 0) x (k))`

// digestKey is used instead of CopyKey if an event of another consumer, type, aggregate or tenant already has that key.
const digestKey = keyPrefix + ` || '.key:' || left(encode(sha256(convert_to(e.event_type || ' ' || e.idempotency_key, 'UTF8')), 'hex'), 32)`

// eventKey is used instead of CopyKey or digestKey if the copy of an earlier published event still has that key. This
// happens when a key is reused after the earlier event was purged from the log.
const eventKey = keyPrefix + ` || '.event:' || e.id`

// IsCopyOfAnother is the SQL condition that outbox row o is a copy of a published event other than e.
const IsCopyOfAnother = `coalesce(left(o.id::text, 21) = left(o.headers ->> '` + mesh.PublishedIDHeader + `', 21)
	and o.headers ->> '` + mesh.PublishedIDHeader + `' <> e.id::text, false)`

// sameAggregate is the SQL condition that outbox row o and event e are about one aggregate.
var sameAggregate = store.SameAggregate("o", "e")

// CopyOf is a lateral subquery for subscriber s's copy of the published event e. It finds the copy by its id, or else
// by its key. An event that was written directly to the outbox with that key, for the same consumer, type and aggregate,
// counts as the copy. A copy of an earlier published event with that key does not count.
var CopyOf = `lateral (
	select * from {{schema}}.outbox o where o.id = {{schema}}.topic_copy_id(e.id, s.consumer, s.run)
	union all
	select o.* from (select s.consumer, s.run, e.id, e.idempotency_key, e.aggregate_type, e.aggregate_id, e.headers) e,
	lateral (select * from {{schema}}.outbox o where o.idempotency_key = ` + CopyKey + ` offset 0) o
	where o.consumer = s.consumer and o.event_type = s.event_type and not ` + IsCopyOfAnother + ` and ` + sameAggregate + `
	limit 1)`

// holderOf returns an SQL expression that classifies the outbox row that has the given idempotency key. Its value is:
//   - null if no row has the key;
//   - 'other' if the row's consumer, type, aggregate or tenant differs from that of event e;
//   - 'former' if the row is the copy of an earlier published event;
//   - 'same' otherwise: the row already stands for the same action as e.
func holderOf(key string) string {
	return `(select case when (o.consumer, o.event_type) <> (e.consumer, e.event_type) then 'other' when ` + IsCopyOfAnother + ` then 'former'
		when ` + sameAggregate + ` then 'same' else 'other' end
		from {{schema}}.outbox o where o.idempotency_key = ` + key + `)`
}

// isWanted is the SQL condition that subscriber s gets a copy of event e: the event is not erased, and was not numbered
// before the subscriber's start time.
const isWanted = `e.content_type <> '` + mesh.ErasedContentType + `' and e.numbered_at >= coalesce(s.start_at, '-infinity')`

// nextEvents selects the next c.events events for consumer c, across all its types. If a type's remaining events were
// deleted by hand, it returns a row without an id, so that the subscriber's place still advances to the type's head.
const nextEvents = `
select *, coalesce(sum(size) over (order by position rows between unbounded preceding and 1 preceding), 0) as bytes_before
from (
	select s.consumer, s.event_type, s.run, e.id, e.tid, e.idempotency_key, e.aggregate_type, e.aggregate_id, e.headers, e.size, e.wanted,
		coalesce(e.position, (select last_position from {{schema}}.topic t where t.event_type = s.event_type and last_position > s.place)) as position
	from {{schema}}.topic_subscriber s left join lateral (
		select id, ctid as tid, idempotency_key, aggregate_type, aggregate_id, headers, position, octet_length(payload) as size,
			` + isWanted + ` and (e.position > s.copied_after and e.position <= s.copied_until) is not true as wanted
		from {{schema}}.topic_event e where e.event_type = s.event_type and e.position > s.place order by e.position limit c.events) e on true
	where s.consumer = c.consumer and not s.removed
	order by position limit c.events
) e where position is not null`

// candidates selects the next events for the consumers that the query {{consumers}} selects, with the ids and keys of
// their copies. $1 is that query's parameter. $2 limits the events per consumer. $3, $4 and $5 limit the total events,
// bytes and consumers.
const candidates = `
select e.*, {{schema}}.topic_copy_id(e.id, e.consumer, e.run) as copy_id, ` + CopyKey + ` as key
from (
	select consumer, greatest(least($2::int, $3::int / count(*) over ()), 1) as events, $4::bigint / count(*) over () as bytes
	from ({{consumers}} limit $5::int) c
) c, lateral (` + nextEvents + `) e
where e.bytes_before < c.bytes`

// uncheckedCopies selects the copies to insert, assuming that none of their ids and keys is in the outbox yet. If one
// is, the insert fails with a unique violation.
const uncheckedCopies = `
select consumer, event_type, position, id, tid, size, copy_id, false as rekeyed, key, wanted is true as made from (` + candidates + `) e`

// checkedCopies selects the copies to insert, after looking up each id and key in the outbox. It sets made to false for
// a copy that already exists, and chooses another key if the key is taken. Each "offset 0" makes Postgres compute a
// column only once.
var checkedCopies = `
select consumer, event_type, position, id, tid, size, copy_id, (holder = 'other') is true as rekeyed,
	case when holder is null then key when 'former' in (holder, digest_holder) then ` + eventKey + ` when digest_holder is null then ` + digestKey + ` end as key,
	(wanted and ('same' in (holder, digest_holder)) is not true and (select true from {{schema}}.outbox o where o.id = e.copy_id) is null) is true as made
from (
	select e.*, case when holder = 'other' then ` + holderOf(digestKey) + ` end as digest_holder from (
		select e.*, case when key is not null then ` + holderOf("e.key") + ` end as holder from (` + candidates + ` offset 0) e offset 0
	) e offset 0
) e`

// insertCopies is the first part of a statement that inserts the copies c of the events e. It has no "on conflict"
// clause on purpose. If a copy's seq or key collides unexpectedly, the transaction must fail rather than drop the copy.
// The last value, [sharesPayload], must follow.
const insertCopies = `
insert into {{schema}}.outbox (` + store.WrittenColumns + `, log_position, logged_at, shares_payload)
select c.copy_id, c.consumer, e.event_type, e.aggregate_type, e.aggregate_id, c.key, e.payload, e.content_type,
	e.headers || jsonb_build_object('` + mesh.PublishedIDHeader + `', e.id), e.trace_id, e.max_retries, coalesce(e.occurred_at, e.created_at),
	e.position, e.numbered_at, `

// copyEvents makes the copies that the query {{copies}} selects. It returns one row for each place that it moved.
//
// Payloads are fetched last, so that no sort carries them. The transaction takes its id before any row takes a seq, as
// the relay's search for gaps requires.
var copyEvents = `
with copies as materialized ({{copies}}),
inserted as (` + insertCopies + sharesPayload(6) + `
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

// copyStatements returns the two forms of copyEvents for the consumers that a query selects. The map's key is true for
// the form that looks up ids and keys first.
func copyStatements(consumers string) map[bool]string {
	statement := func(copies string) string {
		return strings.Replace(strings.Replace(copyEvents, "{{copies}}", copies, 1), "{{consumers}}", consumers, 1)
	}
	return map[bool]string{false: statement(uncheckedCopies), true: statement(checkedCopies)}
}

// commitCopies commits the batch that build returns. Ids and keys are rarely taken, so the first attempt does not look
// them up. After a unique violation, commitCopies builds the batch again with the lookups. All calls in the following
// checkPeriod use the lookups from the start.
func (l *Log) commitCopies(ctx context.Context, build func(check bool) *pgx.Batch) error {
	if at := l.collidedAt.Load(); at == nil || time.Since(*at) > checkPeriod {
		err := l.commit(ctx, build(false))
		if store.SQLState(err) != pgerrcode.UniqueViolation {
			return err
		}
		l.collidedAt.Store(new(time.Now()))
	}
	return l.commit(ctx, build(true))
}

// A move is the result of one copying statement for one subscriber and event type: the new place, and the copies made.
type move struct {
	consumer, eventType string
	place               int64 // 0 if another move has the place
	copies              int
	bytes               int64
	rekeyed             int    // copies that got a digest key, because another event has their usual key
	example             string // the published event's id for one rekeyed copy, for the log line
}

// queueCopy adds a statement made by copyStatements to a batch. Each consumer gets at most limit copies.
func (l *Log) queueCopy(batch *pgx.Batch, statement string, consumers []string, limit int, moves *[]move) {
	var m move
	l.queue(batch, statement, append([]any{consumers, limit, maxStepRows, maxStepBytes, maxConsumers}, l.shareArgs()...),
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
		if m.place > 0 {
			s.places[m.eventType] = m.place
		}
		s.stoppedAt = time.Time{}
		s.unsettled.copies += m.copies
		s.unsettled.bytes += m.bytes
	}
	l.Metrics.copied.Add(int64(copies))
}
