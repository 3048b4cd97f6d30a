package line

// PlaceBehindCopies serves up to $1 lines with a written event that has waited for copies, and now has them. It deals the
// places of the line's waiting events and of those copies out again, in the log's order. So a copy only ever moves forward.
// It returns those lines.
const PlaceBehindCopies = `
with waiting as materialized (
	select p.seq, p.consumer, p.aggregate_type, p.aggregate_id, ` + placeOfP + ` as place, p.after_published,
		{{schema}}.awaits_copy(p.consumer, p.aggregate_id, p.after_published) as waits_on
	from ` + markedRows + ` where p.tracked_status = 'held'
),
lines as materialized (
	select consumer, aggregate_type, aggregate_id, min(place) as first, max(after_published) as below
	from waiting group by consumer, aggregate_type, aggregate_id having not bool_and(waits_on) limit $1
),
members as (
	select r.consumer, r.aggregate_type, r.aggregate_id, w.seq, w.place, w.after_published as in_log, w.waits_on
	from lines r join waiting w using (consumer, aggregate_type, aggregate_id)
	union all
	select r.consumer, r.aggregate_type, r.aggregate_id, c.*, false from lines r, lateral (
		select p.seq, ` + placeOfP + ` as place, (select e.seq from {{schema}}.topic_event e where e.event_type = p.event_type and e.position = p.log_position limit 1) as in_log
		from {{schema}}.outbox p
		where p.aggregate_id = any(array[r.aggregate_id]) and p.seq > r.first and ` + joinsLineOfR + `
			and case when p.log_position is not null then p.status = 'pending' and coalesce(p.tracked_status, 'pending') in ('pending', 'held') end
		order by p.aggregate_id, p.seq offset 0) c
	where c.place > r.first and c.in_log < r.below
),
dealt as materialized (
	select unnest(array_agg(seq order by in_log)) as seq, unnest(array_agg(place order by place)) as place, unnest(array_agg(waits_on order by in_log)) as waits_on
	from members group by consumer, aggregate_type, aggregate_id
),
placed as (
	update {{schema}}.outbox o set tracked_status = 'held', updated_at = now(), (place, after_published) = (
		select nullif((d -> 0)::bigint, o.seq), case when (d -> 1)::boolean then o.after_published end
		from (select (select jsonb_object_agg(seq, jsonb_build_array(place, waits_on)) from dealt) -> o.seq::text offset 0) x (d))
	where o.seq = any(array(select seq from dealt)) and case when o.status = 'pending' then true end
)
select consumer, aggregate_type, aggregate_id from lines`

// SelectAnyWaiting reports whether a written event waits for a copy.
const SelectAnyWaiting = `select exists (select from ` + markedRows + ` where p.tracked_status = 'held')`

const markedRows = `(select * from {{schema}}.outbox where after_published is not null order by aggregate_id, after_published offset 0) p`
