package hold

import (
	"github.com/jackc/pgx/v5"

	"jetmesh/outbox/internal/store"
)

// PageSize is the number of held rows that one step of the scan reads.
const PageSize = 5000

// selectPage reads a page of held rows and finds those that can be released. It looks up one predecessor for each
// aggregate, not for each row.
const selectPage = `
with page as materialized (
	select o.seq, o.id, o.consumer, o.aggregate_type, o.aggregate_id from {{schema}}.outbox o
	where (o.tracked_status, o.seq) > ('held', $1) and o.tracked_status <= 'held' order by o.tracked_status, o.seq limit $2
), free as materialized (
	select r.seqs, r.ids from (
		select consumer, aggregate_type, aggregate_id, min(seq) as seq, array_agg(seq) as seqs, array_agg(id::text) as ids
		from page group by consumer, aggregate_type, aggregate_id
	) r
	where r.consumer = any($3) or coalesce((select p.status = 'dispatched' ` + fromEarlierRows + ` limit 1), true)
)
select (select count(*) from page), (select coalesce(max(seq), 0) from page), coalesce(array_agg(f.seq), '{}'), coalesce(array_agg(f.id), '{}')
from free, unnest(free.seqs, free.ids) as f (seq, id)`

// Blocked is the SQL condition that row r is held, and that the scan will not release it yet.
const Blocked = `(r.tracked_status is not distinct from 'held' and coalesce((select p.status <> 'dispatched' ` + fromEarlierRows + ` limit 1), false))`

// A Page is one step of the scan over the held rows.
type Page struct {
	Rows int   // held rows in the page; fewer than PageSize in the last one
	Last int64 // seq of the last row
	// The page's rows that no earlier event blocks any more.
	Seqs []int64
	IDs  []string
}

// QueuePage reads the held rows after a seq. All rows of the consumers in optionOff count as free.
func QueuePage(batch *pgx.Batch, schema store.Schema, after int64, optionOff []string, p *Page) {
	batch.Queue(schema.SQL(selectPage), after, PageSize, optionOff).QueryRow(func(row pgx.Row) error {
		return row.Scan(&p.Rows, &p.Last, &p.Seqs, &p.IDs)
	})
}

// releaseRows makes held rows wait for a publish again. A row that was published before is redelivered.
// A row of an unordered consumer becomes a replay, because the relay would not find it as a
// pending row: it looks only for those that it has passed over itself.
const releaseRows = `
update {{schema}}.outbox o set updated_at = now(), tracked_status = case
	when o.published_at is not null then 'redeliver' when o.consumer = any($2) then 'replay' else 'pending' end
where o.seq = any(array(select l.seq from {{schema}}.outbox l where l.seq = any($1) for update skip locked))
	and o.tracked_status is not distinct from 'held'
returning o.consumer`

// QueueRelease makes held rows wait for a publish, and adds their consumers to consumers.
func QueueRelease(batch *pgx.Batch, schema store.Schema, seqs []int64, unordered []string, consumers map[string]bool) {
	batch.Queue(schema.SQL(releaseRows), seqs, unordered).Query(collectInto(consumers))
}
