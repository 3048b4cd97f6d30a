package outbox

import (
	"slices"
	"strings"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// inserts are the statements that add events to the outbox, or to the log. A call completes them: {{payload}} and {{input}}
// come from its driver, {{times}} is a parameter, and [Schema.withWake] has {{wake}}.
type inserts struct {
	// one writes one event if its size, $1, fits the server's max_payload. It exists because Postgres takes longer to set up
	// the plan of many than to write one row.
	one string
	// many writes several events, or none if one is too large. {{input}} selects them, with parameters from $2 on.
	many string
	// scheduled replaces many if any event has a NotBefore. Other calls do not touch the table of scheduled events, and need
	// no privilege on it. {{times}} is a JSON list with a time, or "", for each event.
	scheduled string
	// debounced writes a debounced event, or replaces the one that waits under its key. Its first parameters are those of
	// one. The SQL function debounce does the same.
	//
	// Writers that follow each other without a pause would keep the row locked, and the relay could never move it. So the
	// first of them after the latest time takes the key off the row.
	debounced string
}

// insertTables are the tables of an [insertTarget].
type insertTables struct {
	Events, Scheduled string
	HasConsumer       bool // the log has no such column
}

func insertsInto(t insertTables) inserts {
	columns := strings.Split(store.WrittenColumns, ", ")
	values := []string{"$2::uuid", "$3::text", "$4::text", "$5::text", "$6::text", "$7::text", "{{payload}}", "$9::text", "$10::jsonb", "$11::text", "$12::int", "$13::timestamptz"}
	seq, debounceKey, unused := "seq", "debounce_key, event_type, consumer", ""
	if !t.HasConsumer {
		i := slices.Index(columns, "consumer")
		unused = " and " + values[i] + " = ''" // so that Postgres can infer the parameter's type
		columns = slices.Delete(columns, i, i+1)
		values = slices.Delete(values, i, i+1)
		seq = "0::bigint" // the log's seq cannot be compared with an event's Sequence
		debounceKey = "debounce_key, event_type"
	}
	events, scheduled := "{{schema}}."+t.Events, "{{schema}}."+t.Scheduled
	into, selected := strings.Join(columns, ", "), strings.Join(values, ", ")
	// The id and the time come as text, which pgx scans into strings fastest. The last column is true if an insert of the
	// transaction has left a sleeping relay for [Client.InTx] to wake.
	inserted := `id::text, ` + seq + `, encode(timestamptz_send(created_at), 'hex'), (current_setting('jetmesh.wake', true) = 'on') is true`
	return inserts{
		one: `
insert into ` + events + ` (` + into + `)
select ` + selected + `
` + fromStateIfSizeFits + unused + ` {{wake}}
on conflict do nothing
returning ` + inserted,

		many: insertInput + `
insert into ` + events + ` (` + into + `)
select ` + into + ` from fits, input order by ord
on conflict do nothing
returning ` + inserted,

		scheduled: insertInput + `,
timed as materialized (
	select i.*, nullif(t.at, '')::timestamptz as not_before
	from fits, input i join json_array_elements_text({{times}}::json) with ordinality t (at, ord) using (ord)
),
at_once as (
	insert into ` + events + ` (` + into + `)
	select ` + into + ` from timed where not_before is null order by ord
	on conflict do nothing
	returning id, seq, created_at, idempotency_key
),
later as (
	insert into ` + scheduled + ` (not_before, ` + into + `)
	select not_before, ` + into + ` from timed t where not_before is not null
		and not exists (select from ` + events + ` o where o.id = t.id)
		and not exists (select from ` + events + ` o where o.idempotency_key = t.idempotency_key)
		and not exists (select from at_once o where o.idempotency_key = t.idempotency_key)
	order by ord
	on conflict do nothing
	returning id, created_at
)
select ` + inserted + ` from (select id, seq, created_at from at_once union all select id, 0, created_at from later) written`,

		debounced: `
insert into ` + scheduled + ` as s (` + into + `, debounce_key, not_before, debounce_until)
select ` + selected + `,
	$14::text, clock_timestamp() + $15::bigint * interval '1 us', clock_timestamp() + $16::bigint * interval '1 us'
` + fromStateIfSizeFits + unused + `
on conflict (` + debounceKey + `) where debounce_key is not null do update set
	aggregate_type = excluded.aggregate_type, aggregate_id = excluded.aggregate_id, idempotency_key = excluded.idempotency_key,
	payload = excluded.payload, content_type = excluded.content_type, headers = excluded.headers, trace_id = excluded.trace_id,
	max_retries = excluded.max_retries, occurred_at = excluded.occurred_at,
	not_before = least(clock_timestamp() + $15::bigint * interval '1 us', s.debounce_until),
	debounce_key = case when s.debounce_until > clock_timestamp() then s.debounce_key end
returning id::text, encode(timestamptz_send(created_at), 'hex'), encode(timestamptz_send(not_before), 'hex')`,
	}
}

// fromStateIfSizeFits yields one row if the largest event, of size $1, fits. It also assigns the transaction id before
// any row takes its seq. The relay relies on that order to decide when a gap in the seqs can no longer be filled.
const fromStateIfSizeFits = `from ` + store.WriterState + ` where max_payload >= $1::int and pg_current_xact_id() is not null and ` + writerSettings

// insertInput is the start of the statements that write several events.
const insertInput = `
with fits as materialized (select ` + fromStateIfSizeFits + ` {{wake}} limit 1),
input (` + store.WrittenColumns + `, ord) as (
	{{input}}
)`

// writerSettings is a condition that is always true. It makes the commit wait for the disk, so that no event is handled
// before its transaction is durable. It also keeps a vanished writer from holding its keys for hours.
const writerSettings = `(` + readcommitted.DurableCommitSQL + `) is distinct from '' and ` + readcommitted.KeepsAlive
