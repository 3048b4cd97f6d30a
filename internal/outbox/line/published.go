package line

// PlaceBehindCopies serves and returns up to $1 lines with a written event that has waited for copies, and now has them.
// Each waiting event goes behind its copies, and behind the earlier written events. The rows between move forward, even if
// they are on their way already: a waiting event may have committed after them.
const PlaceBehindCopies = `
with waiting as materialized (
	select p.seq, p.consumer, p.aggregate_type, p.aggregate_id, ` + placeOfP + ` as place, p.after_published,
		{{schema}}.awaits_copy(p.consumer, p.aggregate_id, p.after_published) as waits_on
	from ` + markedRows + ` where p.tracked_status = 'held'
),
lines as materialized (
	select consumer, aggregate_type, aggregate_id, min(place) as first
	from waiting group by consumer, aggregate_type, aggregate_id having not bool_and(waits_on) limit $1
),
members as (
	select r.*, w.seq, w.place, true as is_waiting, w.waits_on, false as is_copy, w.after_published as in_log
	from lines r join waiting w using (consumer, aggregate_type, aggregate_id)
	union all
	select r.*, p.seq, p.place, false, false, p.log_position is not null,
		(select e.seq from {{schema}}.topic_event e where e.event_type = p.event_type and e.position = p.log_position limit 1)
	from lines r, lateral (
		(select p.seq, ` + placeOfP + ` as place, p.event_type, p.log_position ` + trackedInLineOfR + ` and ` + placeOfP + ` > r.first
			and (p.tracked_status <> 'held' or p.after_published is null)` + inPlaceOrder + `)
		union all
		(select p.seq, p.seq, p.event_type, p.log_position from {{schema}}.outbox p
		where p.aggregate_id = any(array[r.aggregate_id]) and p.seq > r.first and ` + joinsLineOfR + `
			and case when p.tracked_status is null then p.status in ('pending', 'dispatching') end
		order by p.aggregate_id, p.seq)) p
),
ranked as (
	select *, case when is_waiting then greatest(
		max(place) over (partition by consumer, aggregate_type, aggregate_id, in_log is null order by in_log, is_copy),
		max(place) over (partition by consumer, aggregate_type, aggregate_id, is_copy order by seq)) else place end as rank
	from members
),
dealt as materialized (
	select * from (
		select unnest(array_agg(seq order by rank, is_waiting, seq)) as seq, unnest(array_agg(place order by place)) as place,
			unnest(array_agg(place order by rank, is_waiting, seq)) as former, unnest(array_agg(waits_on order by rank, is_waiting, seq)) as waits_on,
			unnest(array_agg(is_waiting order by rank, is_waiting, seq)) as is_waiting
		from ranked group by consumer, aggregate_type, aggregate_id) d
	where place <> former or is_waiting and not waits_on
),
placed as (
	update {{schema}}.outbox o set tracked_status = case when o.status = 'pending' and coalesce(o.tracked_status, 'pending') = 'pending'
			then 'held' else coalesce(o.tracked_status, o.status) end, (place, after_published) = (
		select nullif((d -> 0)::bigint, o.seq), case when (d -> 1)::boolean then o.after_published end
		from (select (select jsonb_object_agg(seq, jsonb_build_array(place, waits_on)) from dealt) -> o.seq::text offset 0) x (d))
	where o.seq = any(array(select seq from dealt)) and case when o.status in ('pending', 'dispatching', 'failed') then true end
)
select consumer, aggregate_type, aggregate_id from lines`

// AwaitCopies does the trigger's work for the events that were written before the relay knew the topics of the consumers $1.
// The order of their commits is lost, so it goes by the starts of their transactions, and then by their ids. It looks at each
// consumer's latest 10,000 rows, and at each aggregate's latest 1,000 published events.
const AwaitCopies = `
with waiting as materialized (
	select p.seq, (
		select e.seq + 1 from (
			select * from {{schema}}.topic_event e where e.aggregate_id = any(array[p.aggregate_id]) order by e.aggregate_id desc, e.seq desc limit 1000) e
		where e.event_type = any(s.types) and (e.created_at, e.id) < (p.created_at, p.id) limit 1) as behind
	from unnest($1::text[]) c,
		lateral (select array_agg(event_type) as types from {{schema}}.topic_subscriber where consumer = c and not removed having count(*) > 0) s,
		lateral (select * from {{schema}}.outbox where s.types is not null and consumer = any(array[c]) order by consumer desc, seq desc limit 10000) p
	where p.status = 'pending' and coalesce(p.tracked_status, 'pending') = 'pending' and p.published_at is null and p.log_position is null and ` + joinsOfP + `
)
update {{schema}}.outbox o set tracked_status = 'held', after_published = ((select jsonb_object_agg(seq, behind) from waiting) ->> o.seq::text)::bigint
where o.seq = any(array(select seq from waiting where behind is not null)) and case when o.status = 'pending' then true end`

// SelectAnyWaiting reports whether a written event waits for a copy.
const SelectAnyWaiting = `select exists (select from ` + markedRows + ` where p.tracked_status = 'held')`

const markedRows = `(select * from {{schema}}.outbox where after_published is not null order by aggregate_id, after_published offset 0) p`
