package relay

import (
	"time"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/errortext"
	"jetmesh/outbox/internal/store"
)

// recordWaits stores why events wait in the process of an ordered subscriber. It changes nothing that could make the
// relay send a row. A row that has failed earlier gets the report's error, which is the reason of a postponement.
const recordWaits = `
update {{schema}}.outbox o set wait_kind = u.kind, wait_after = array[u.generation, u.attempt - 1],
	wait_since = coalesce(case when ` + eventstate.WaitSQL + ` = u.kind then o.wait_since end, u.since),
	error_code = case when o.status = 'failed' then u.code else o.error_code end,
	error_message = case when o.status = 'failed' then u.message else o.error_message end
from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::timestamptz[], $6::text[], $7::text[]) as u (id, generation, attempt, kind, since, code, message)
where o.id = u.id and case when o.generation = u.generation and o.attempt < u.attempt
	then (o.status in ('pending', 'dispatching') or o.status = 'failed' and o.next_retry_at is not null)
		and (o.wait_since is null or (o.wait_kind, o.wait_after) is distinct from (u.kind, array[u.generation, u.attempt - 1])
			or o.status = 'failed' and o.error_message is distinct from u.message) end` + skipLocked

// reportCameFirst is a condition in settleRows: the failure u arrives after the report on the run that followed it.
const reportCameFirst = `u.retry_in is not null and o.wait_since is not null and o.wait_after >= array[u.generation, u.attempt]`

// waitReports holds the latest report on each event, by its id.
type waitReports map[string]*wire.Outcome

func (w waitReports) add(o *wire.Outcome) {
	if known := w[o.EventID]; known == nil || !o.StartedAt.Before(known.StartedAt) {
		w[o.EventID] = o
	}
}

// args returns the arguments of recordWaits.
func (w waitReports) args() []any {
	var ids, kinds, codes, messages []string
	var generations, attempts []int
	var since []time.Time
	for id, o := range w {
		ids = append(ids, id)
		generations = append(generations, o.Working.Generation)
		attempts = append(attempts, o.Working.WaitsFor)
		kinds = append(kinds, errortext.Storable(string(o.Wait)))
		since = append(since, o.StartedAt)
		codes = append(codes, errortext.Storable(o.Code))
		messages = append(messages, errortext.Storable(o.Message))
	}
	return []any{store.UUIDs(ids), generations, attempts, kinds, since, codes, messages}
}
