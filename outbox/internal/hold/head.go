package hold

// blockingEventSQL is the SQL expression for the id of the event that holds row r, or null if the row is about to be
// released. It walks back over at most 200 held rows. Behind a longer queue it searches the consumer's failed rows
// instead.
const blockingEventSQL = `(select nullif(id, '') from (select coalesce(
	(select case when p.status = 'dispatched' then '' else p.id::text end
		from (select p.id, p.status, p.tracked_status ` + fromEarlierRows + ` limit 200) p where p.tracked_status is distinct from 'held' limit 1),
	(select (array_agg(p.id::text order by p.seq))[1] from {{schema}}.outbox p
		where p.tracked_status in ('failed', 'replay', 'retry', 'dispatching') and p.consumer = r.consumer
			and (p.aggregate_type, p.aggregate_id) is not distinct from (r.aggregate_type, r.aggregate_id) and p.seq + 0 < r.seq)
) as id offset 0) head)`

// SelectHeads selects the seq and the head of each held row among the seqs $1.
const SelectHeads = `select r.seq, coalesce(` + blockingEventSQL + `, '') from {{schema}}.outbox r
	where r.seq = any($1::bigint[]) and r.tracked_status is not distinct from 'held'`

// SelectAggregates lists up to $2 held aggregates of the consumers $1, or of all consumers if $1 is empty, the oldest
// first: consumer, aggregate type and id, head, held events, the age of the oldest in seconds, and whether the head is
// still on its way. It reads at most 100,000 rows.
const SelectAggregates = `
select r.consumer, r.aggregate_type, r.aggregate_id, coalesce(head.id, ''), r.events, extract(epoch from now() - r.since)::float8,
	coalesce((select h.status <> 'failed' or h.next_retry_at is not null from {{schema}}.outbox h where h.id = head.id::uuid), false)
from (
	select consumer, aggregate_type, aggregate_id, min(seq) as seq, count(*) as events, min(created_at) as since
	from (
		select consumer, aggregate_type, aggregate_id, seq, created_at from {{schema}}.outbox
		where tracked_status between 'held' and 'held' and (coalesce(cardinality($1::text[]), 0) = 0 or consumer = any($1))
		order by tracked_status, seq limit 100000
	) o group by consumer, aggregate_type, aggregate_id order by min(seq) limit $2
) r, lateral (select ` + blockingEventSQL + ` as id offset 0) head order by r.seq`
