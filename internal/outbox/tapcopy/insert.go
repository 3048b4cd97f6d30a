package tapcopy

import (
	"context"
	"fmt"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
)

// maxLooked bounds the rows that one statement looks at for one tap.
const maxLooked = 2000

const (
	copyID    = `{{schema}}.topic_copy_id(o.id, $1::text, 0)`
	lacksCopy = `(select true from {{schema}}.outbox c where c.id = ` + copyID + `) is null`
)

// copyKey is a copy's idempotency key, which lets NATS drop the same action from another outbox. It is null if the copy
// of a purged event still has that key. Inbox notes go by the original's key.
const copyKey = `(select key from (select ` + topiclog.CopyKey + ` as key from (select $1::text as consumer, 0 as run, o.idempotency_key) e offset 0) k
	where key is not null and (select true from {{schema}}.outbox c where c.idempotency_key = k.key) is null)`

// insertCopies copies the rows of a relation o for consumer $1, in the order of that relation. The transaction takes its id
// before any row takes a seq, as the relay's search for gaps requires.
func insertCopies(from string) string {
	return `
insert into {{schema}}.outbox (` + store.WrittenColumns + `, log_position, logged_at)
select ` + copyID + `, $1::text, o.event_type, o.aggregate_type, o.aggregate_id, ` + copyKey + `, ` + sharedpayload.OfRow + `, o.content_type,
	o.headers || jsonb_build_object('` + taps.Header + `', concat_ws(' ', o.consumer, o.id, o.seq, o.idempotency_key)), o.trace_id, null,
	coalesce(o.occurred_at, o.created_at), o.log_position, o.logged_at
from ` + from + ` where case when o.id is not null then pg_current_xact_id() is not null and ` + sharedpayload.OfRow + ` is not null end
on conflict (id) do nothing`
}

// sentSinceStart is true of a row that was sent at or after its type's start, or is still to be sent.
const sentSinceStart = `coalesce(o.published_at, 'infinity') >= t.start_at - $7::float8 * interval '1 s'`

// sentLongAgo is true of a row whose copy may be purged. $8 is the retention in seconds.
const sentLongAgo = `coalesce(o.published_at < now() - $8::float8 * interval '1 s', false)`

// copyInRanges looks at the first $5 rows of source $2 whose seqs lie in the ranges from $3 to $4. It copies the wanted ones,
// up to $6 bytes. It returns their number, and the seq at which it has stopped, or null if it has seen all.
func copyInRanges(wanted string) string {
	return `
with types as materialized (select * from {{schema}}.tap where consumer = $1::text),
looked as materialized (
	select o.* from unnest($3::bigint[], $4::bigint[]) r (first, last), lateral (
		select o.ctid as tid, o.seq, o.id, coalesce(octet_length(o.payload), 4096) as size,
			` + taps.Copyable + ` and (select true from types t where ` + taps.Takes + `
				and not (o.seq <= t.rewound and ` + sentLongAgo + `) and (` + wanted + `) limit 1) as wanted
		from {{schema}}.outbox o where (o.consumer, o.seq) >= ($2::text, r.first) and (o.consumer, o.seq) <= ($2::text, r.last)
		order by o.consumer, o.seq limit $5::int) o
	order by o.seq limit $5::int
),
due as materialized (
	select tid, seq, sum(size) over (order by seq) - size < $6::bigint as fits from looked o where case when wanted then ` + lacksCopy + ` end
),
made as (` + insertCopies(`(select tid from due where fits order by seq) d, lateral (select * from {{schema}}.outbox where ctid = d.tid offset 0) o`) + `)
select (select count(*) from due where fits),
	coalesce((select min(seq) - 1 from due where not fits), (select max(seq) from looked having count(*) = $5::int))`
}

var copyRanges = copyInRanges(sentSinceStart)

// listedRows has the rows with the ids $2 that lack a copy.
const listedRows = `(
	select o.* from unnest($2::uuid[]) u (id), lateral (select * from {{schema}}.outbox where id = u.id offset 0) o
	where ` + taps.Copyable + ` and ` + lacksCopy + ` order by o.seq) o`

// Uncopied returns those of a source's events that a tap's consumer could get, but has no copy of.
func Uncopied(ctx context.Context, db readcommitted.DB, s store.Schema, consumer string, ids []string) (missing []string, err error) {
	if err := db.QueryRow(ctx, s.SQL(`select array(select o.id::text from `+listedRows+`)`), consumer, store.UUIDs(ids)).Scan(&missing); err != nil {
		return nil, fmt.Errorf("outbox: look for the copies of %s: %w", consumer, err)
	}
	return missing, nil
}

// Copy gives a tap's consumer the copies that it lacks of some events, whatever its start. It returns their number.
func Copy(ctx context.Context, db readcommitted.DB, s store.Schema, consumer string, ids []string) (int, error) {
	tag, err := db.Exec(ctx, s.SQL(insertCopies(listedRows)), consumer, store.UUIDs(ids))
	if err != nil {
		return 0, fmt.Errorf("outbox: copy events for %s: %w", consumer, err)
	}
	return int(tag.RowsAffected()), nil
}
