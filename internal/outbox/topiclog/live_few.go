package topiclog

import (
	"time"

	"github.com/jackc/pgx/v5"
)

// maxFew is the most events for copyFew, whose cost grows with their square.
const maxFew = 64

// copyFew does the work of numberEvents and the unchecked copyLive for up to $4 events. Most of a small step's cost is
// for setting up its statements, so this one has no window, reads the log once, and looks up each type's subscribers once.
//
// It leaves out the consumers in $1, and those that lag in any of their types according to the tables. If several
// payloads add up to more than $8 bytes, it copies nothing. The backlog loop serves all these.
//
// It returns a row for each type, with an empty consumer, one for each place that it moved, and one for each copy.
var copyFew = `
with fresh as materialized (
	select array_agg(id) as ids, array_agg(event_type) as types, count(*) = 1 or sum(size) <= $8::bigint as fits,
		greatest(` + meshTime("clock_timestamp()", 7) + `, $3::timestamptz) as at
	from (select id, event_type, octet_length(payload) as size from {{schema}}.topic_event where ` + unnumbered(5) + ` order by seq limit $4::int) e
),
event as (
	update {{schema}}.topic_event e set (position, numbered_at, ordinal) = (
		select $2::bigint + array_position(ids, e.id), at, cardinality(array_positions(types[:array_position(ids, e.id)], e.event_type))
			+ coalesce((select published from {{schema}}.topic t where t.event_type = e.event_type), 0)
		from fresh)
	where id = any((select ids from fresh)::uuid[])
	returning *
),
types as (
	insert into {{schema}}.topic (event_type, published, last_position, last_at)
	select event_type, ordinal, position, numbered_at from event e
	where not exists (select from event later where later.event_type = e.event_type and later.position > e.position offset 0)
	on conflict (event_type) do update set published = excluded.published, last_position = excluded.last_position, last_at = excluded.last_at
	returning event_type, last_position, last_at
),
moves as (
	insert into {{schema}}.topic_subscriber (consumer, event_type, place)
	select s.consumer, t.event_type, t.last_position
	from types t, lateral (select consumer from {{schema}}.topic_subscriber where event_type = t.event_type and not removed offset 0) s
	where s.consumer <> all($1::text[]) and (select fits from fresh) and not exists (
		select from {{schema}}.topic_subscriber o where o.consumer = s.consumer and not o.removed
			and o.place < (select last_position from {{schema}}.topic t where t.event_type = o.event_type) offset 0)
	on conflict (consumer, event_type) do update set place = excluded.place
	returning consumer, event_type, place, run, start_at
),
inserted as (` + insertCopies + sharesPayload(9) + `
	from (select * from event order by position offset 0) e, lateral (
		select s.consumer, {{schema}}.topic_copy_id(e.id, s.consumer, s.run) as copy_id,
			(select ` + CopyKey + ` from (select s.consumer, s.run, e.idempotency_key) e) as key
		from moves s where s.event_type = e.event_type and ` + isWanted + ` offset 0) c
	returning consumer, event_type, octet_length(payload) as size
)
select event_type, '', last_position, last_at, 0, 0 from types
union all select event_type, consumer, place, null, 0, 0 from moves
union all select event_type, consumer, 0, null, 1, size from inserted`

// mayCopyFew reports whether copyFew suits the log's state. It reads a type's row once for each event, which is slow while
// the pacer pauses.
func (l *Log) mayCopyFew(fanOut int) bool {
	return l.caughtUp.Load() && l.pacer.pause() == 0 && fanOut <= maxConsumers
}

// queueCopyFew adds the statement copyFew to a batch. fanOut is the most subscribers of one type.
func (l *Log) queueCopyFew(batch *pgx.Batch, others []string, fanOut int, head int64, headTime time.Time, r *liveResult) {
	var m move
	var at *time.Time
	limit := min(maxFew, l.Tuning.CopyBatch, maxStepRows/fanOut)
	args := []any{others, head, headTime, limit, l.floor.seq, l.floor.sequence, l.session.ClockOffset().Seconds(), maxStepBytes / fanOut}
	l.queue(batch, copyFew, append(args, l.shareArgs()...), []any{&m.eventType, &m.consumer, &m.place, &at, &m.copies, &m.bytes}, func() {
		if m.consumer != "" {
			r.moves = append(r.moves, m)
			return
		}
		r.heads[m.eventType] = m.place
		r.headTime = *at
		r.numbered = max(r.numbered, int(m.place-head))
		r.more = r.numbered >= limit
	})
}
