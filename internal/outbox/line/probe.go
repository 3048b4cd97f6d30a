package line

import (
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
)

// A Probe asks for the first rows of a line.
type Probe struct {
	Key
	From  int64 // the rows before this place are settled
	Limit int
	// UnknownUpTo is a seq up to which the line may have untracked rows that the relay does not remember.
	UnknownUpTo int64

	// Rows is the result: up to Limit tracked rows, and up to Limit untracked ones that may precede them.
	Rows []Row
}

// A Row is an unsettled row of a line.
type Row struct {
	Seq, Place int64
	Rests      bool // it cannot be sent now: it has a message, is exhausted, is not due, or waits for a copy
}

// No row below the watermark $7 is untracked. So the search for untracked rows is short, and empty for most lines.
const selectFirstRows = `
select r.n, x.seq, x.place, x.rests
from unnest($1::text[], $2::text[], $3::text[], $4::bigint[], $5::int[], $6::bigint[])
	with ordinality as r (consumer, aggregate_type, aggregate_id, first, size, unknown, n), lateral (
	with tracked as materialized (
		select p.seq, ` + placeOfP + ` as place,
			not (p.status = 'pending' or p.tracked_status in ('retry', 'republish', 'redeliver')) or (p.next_retry_at > now()) is true
				or p.tracked_status = 'held' and p.after_published is not null as rests
		` + trackedInLineOfR + ` and ` + placeOfP + ` >= r.first` + inPlaceOrder + ` limit r.size
	)
	select * from tracked
	union all
	(select p.seq, p.seq, p.status <> 'pending' from {{schema}}.outbox p
	where p.aggregate_id = any(array[r.aggregate_id]) and p.seq >= greatest(r.first, $7) and p.seq <= (select greatest(max(place), r.unknown) from tracked)
		and case when p.tracked_status is null then p.status in ('pending', 'dispatching') end and ` + joinsLineOfR + `
	order by p.aggregate_id, p.seq limit r.size)
) x`

// QueueProbes fills in the probes' Rows. low is the relay's watermark.
func QueueProbes(batch *pgx.Batch, schema store.Schema, probes []*Probe, low int64) {
	n := len(probes)
	consumers, types, ids := make([]string, n), make([]string, n), make([]string, n)
	from, limits, unknown := make([]int64, n), make([]int, n), make([]int64, n)
	for i, p := range probes {
		consumers[i], types[i], ids[i] = p.Consumer, p.AggregateType, p.AggregateID
		from[i], limits[i], unknown[i] = p.From, p.Limit, p.UnknownUpTo
	}
	batch.Queue(schema.SQL(selectFirstRows), consumers, types, ids, from, limits, unknown, low).Query(func(rows pgx.Rows) error {
		var row Row
		_, err := pgx.ForEachRow(rows, []any{&n, &row.Seq, &row.Place, &row.Rests}, func() error {
			probes[n-1].Rows = append(probes[n-1].Rows, row)
			return nil
		})
		return err
	})
}

// SelectUntracked lists those of the consumers $1 that have no unsettled row with a tracked_status.
const SelectUntracked = `
select array(select c from unnest($1::text[]) c where (
	select true from unnest(array['failed', 'held', 'pending', 'dispatching', 'replay', 'retry', 'republish', 'redeliver']) t (status), lateral (
		select from {{schema}}.outbox o where o.tracked_status = any(array[t.status]) and o.tracked_status is not null and o.consumer between c and c
		order by o.tracked_status, o.consumer, o.seq limit 1) o
	limit 1) is null)`

// SelectKeys selects the lines of the events $1 whose consumer is among $2.
const SelectKeys = `
select o.consumer, o.aggregate_type, o.aggregate_id from unnest($1::uuid[]) u (id), lateral (
	select consumer, aggregate_type, aggregate_id from {{schema}}.outbox where id = u.id offset 0) o
where o.consumer in (select unnest($2::text[]))`

// SelectAwaiting lists those of the seqs $1 whose row is still in its generation $2, and waits for an outcome or a retry.
const SelectAwaiting = `
select array(select u.seq from unnest($1::bigint[], $2::int[]) u (seq, generation), lateral (
	select generation, status, next_retry_at from {{schema}}.outbox where seq = u.seq offset 0) o
where o.generation = u.generation and (o.status in ('pending', 'dispatching') or o.status = 'failed' and o.next_retry_at is not null))`
