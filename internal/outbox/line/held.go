package line

// nextHeldLine selects a held row of the first line after the one of r.
const nextHeldLine = `
	select p.consumer, p.aggregate_type, p.aggregate_id, ` + hashOfP + ` as hash from {{schema}}.outbox p
	where p.tracked_status = 'held' and (p.consumer, ` + hashOfP + `) > (r.consumer, r.hash) order by p.consumer, ` + hashOfP + ` limit 1`

// HeldLinesPage is the most lines that [SelectHeldLines] returns.
const HeldLinesPage = 2000

// SelectHeldLines selects the lines with held rows after consumer $1 and hash $2, by jumping from one to the next in the
// index: consumer, aggregate type and id, hash, and whether no tracked row precedes the held ones. $3 is HeldLinesPage.
const SelectHeldLines = `
with recursive lines (consumer, aggregate_type, aggregate_id, hash, n) as (
	select $1::text, '', '', $2::bigint, 0
	union all
	select next.*, r.n + 1 from lines r, lateral (` + nextHeldLine + `) next where r.n < $3
)
select r.consumer, r.aggregate_type, r.aggregate_id, r.hash, (select p.tracked_status = 'held' and p.after_published is null ` + trackedInLineOfR + inPlaceOrder + ` limit 1) is true
from lines r where r.n > 0`

// CountHeld counts all held rows.
const CountHeld = `select count(*) from {{schema}}.outbox where tracked_status = 'held'`

// CountHeldBehindHealthy is the SQL expression for the number of held rows of consumer $1 whose head has not failed,
// and waits for no copy.
const CountHeldBehindHealthy = `(
	with recursive lines (consumer, aggregate_type, aggregate_id, hash) as (
		select $1::text, '', '', '-9223372036854775808'::bigint
		union all
		select next.* from lines r, lateral (` + nextHeldLine + `) next where next.consumer = $1::text
	)
	select coalesce(sum((select count(*) from {{schema}}.outbox p where p.tracked_status = 'held' and p.consumer = r.consumer and ` + hashOfP + ` = r.hash)), 0)
	from lines r where r.aggregate_id <> '' and (select p.status <> 'failed' and p.after_published is null ` + trackedInLineOfR + inPlaceOrder + ` limit 1)
)`

// headOfR is the SQL expression for the id of the event that holds row r, or null if the line is about to go on.
const headOfR = `(select case when p.tracked_status <> 'held' and ` + placeOfP + ` < coalesce(r.place, r.seq) then p.id::text end ` + trackedInLineOfR + inPlaceOrder + ` limit 1)`

// Blocked is the SQL condition that row r is held, and that the relay will not send it yet.
const Blocked = `(r.tracked_status is not distinct from 'held' and ` + headOfR + ` is not null)`

// SelectHeads selects the seq and the head of each held row among the seqs $1.
const SelectHeads = `select r.seq, coalesce(` + headOfR + `, '') from {{schema}}.outbox r
	where r.seq = any($1::bigint[]) and r.tracked_status is not distinct from 'held'`

// SelectAggregates lists up to $2 held aggregates of the consumers $1, or of all consumers if $1 is empty, the oldest
// first: consumer, aggregate type and id, head, held events, the age of the oldest in seconds, whether the head is still
// on its way, and for how many seconds events have waited behind its failure. The consumers share that
// limit, and that of 100,000 rows read, so that one cannot hide the others.
const SelectAggregates = `
with recursive holding (consumer) as (
	select ''::text
	union all
	select (select p.consumer from {{schema}}.outbox p where p.tracked_status = 'held' and p.consumer > h.consumer order by p.consumer limit 1)
	from holding h where h.consumer is not null
),
chosen as (
	select consumer, 100000 / count(*) over () + 1 as share from holding
	where consumer <> '' and (coalesce(cardinality($1::text[]), 0) = 0 or consumer = any($1))
)
select r.consumer, r.aggregate_type, r.aggregate_id, coalesce(head.id, ''), r.events, extract(epoch from now() - r.since)::float8,
	coalesce((select h.status <> 'failed' or h.next_retry_at is not null from {{schema}}.outbox h where h.id = head.id::uuid), false),
	coalesce((select extract(epoch from now() - greatest(f.first_failed_at, r.since))::float8 from {{schema}}.failure f
		where f.seq = (select seq from {{schema}}.outbox h where h.id = head.id::uuid)), 0)
from (
	select c.consumer, aggregate_type, aggregate_id, min(seq) as seq, min(coalesce(place, seq)) as place, count(*) as events, min(created_at) as since
	from chosen c, lateral (
		select aggregate_type, aggregate_id, seq, place, created_at from {{schema}}.outbox o
		where o.tracked_status = any(array['held']) and o.tracked_status is not null and o.consumer between c.consumer and c.consumer
		order by o.tracked_status, o.consumer, o.seq limit c.share) o
	group by c.consumer, aggregate_type, aggregate_id order by row_number() over (partition by c.consumer order by min(seq)), min(seq) limit $2
) r, lateral (select ` + headOfR + ` as id offset 0) head order by r.seq`
