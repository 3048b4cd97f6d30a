package flowstore

import (
	"context"
	"encoding/base64"
	"strings"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/anydriver"
)

const insertKept = `
insert into {{schema}}.flow_kept (definition, aggregate_id, kind, event_id, committed_by, event_type, aggregate_type, trace_id, content_type, payload, tenant)
values ($1, $2, $3, $4::uuid, $5::text::timestamptz, $6, $7, $8, $9, decode($10, 'base64'), nullif($11, '')) on conflict do nothing`

// Keep stores an awaited event that found no flow. The flow gets it as a scheduled event if it starts in time.
func (tx Tx) Keep(ctx context.Context, definition, aggregateID, traceID string, m flowstate.Message) error {
	kind, id := flowstate.TypeKept, m.PublishedID
	if m.Skipped {
		kind = flowstate.TypeSkipped
	}
	if !isUUID(id) { // a writer in SQL can set the header
		id = m.EventID
	}
	_, err := tx.Exec(ctx, tx.Schema.SQL(insertKept), definition, aggregateID, kind, id, timeText(m.CommittedBy), m.Type, m.AggregateType, traceID,
		m.Answer.ContentType, base64.StdEncoding.EncodeToString(m.Answer.Payload), m.Tenant)
	if err == nil {
		// flow_wake waits for a transaction that is committing the flow's start.
		_, err = tx.Exec(ctx, tx.Schema.SQL(`select {{schema}}.flow_wake($1, $2, false), {{schema}}.flow_take_kept($1, $2)`), definition, aggregateID)
	}
	return Explain("keep an event without a flow", err)
}

// TakeKept schedules the events that are still kept for a flow.
func (tx Tx) TakeKept(ctx context.Context, definition, aggregateID string) error {
	_, err := tx.Exec(ctx, tx.Schema.SQL(`select {{schema}}.flow_take_kept($1, $2)`), definition, aggregateID)
	return Explain("take the kept events of a flow", err)
}

// selectGaps tells whether kept events are on their way to a flow, and whether events of the types $3 since $4 may be
// missing. They may if the consumer subscribed later or is unsubscribed, or if flow_dropped counts some that
// were kept for only a minute.
const selectGaps = `
with kept (consumer, types) as (select 'flow-' || $1::text, array['` + flowstate.TypeKept + `', '` + flowstate.TypeSkipped + `'])
select exists (select from (select * from {{schema}}.scheduled where aggregate_id = $2 offset 0) s where s.consumer = kept.consumer and event_type = any(types))
	or exists (select from (select * from {{schema}}.outbox where aggregate_id = $2 offset 0) o where o.consumer = kept.consumer and event_type = any(types)
		and (status in ('pending', 'dispatching') or status = 'failed' and next_retry_at is not null)),
	exists (select from {{schema}}.topic_subscriber s where s.consumer = kept.consumer and event_type = any(string_to_array($3, ' '))
		and (removed or start_at > nullif($4, '')::timestamptz))
	or $5 and exists (select from {{schema}}.flow_dropped where definition = $1 and event_type = any(string_to_array($3, ' '))
		and slot < ` + flowstate.FirstDroppedSlot + ` and last_at > nullif($4, '')::timestamptz)
from kept`

// Gaps returns the fields Expected and Unwatched of [flowstate.Message], for a timer that would end a flow's wait for an
// event, or purge the flow. It first takes any kept event that the flow's start has overlooked.
func (tx Tx) Gaps(ctx context.Context, f *flowstate.Flow) (expected, unwatched bool, err error) {
	awaited := f.AwaitedAtTimer()
	if len(awaited) == 0 {
		return false, false, nil
	}
	if err := tx.TakeKept(ctx, f.Definition, f.AggregateID); err != nil {
		return false, false, err
	}
	return tx.gaps(ctx, f, awaited)
}

// Unwatched returns the field of that name of [flowstate.Message], for a flow that has ended without some of its events.
func (tx Tx) Unwatched(ctx context.Context, f *flowstate.Flow) (bool, error) {
	lacked := f.LackedEvents()
	if len(lacked) == 0 {
		return false, nil
	}
	_, unwatched, err := tx.gaps(ctx, f, lacked)
	return unwatched, err
}

func (tx Tx) gaps(ctx context.Context, f *flowstate.Flow, awaited []string) (expected, unwatched bool, err error) {
	var began string
	if !f.BeganAt.IsZero() {
		began = timeText(f.BeganAt)
	}
	args := []any{f.Definition, f.AggregateID, strings.Join(awaited, " "), began, f.StartedAt.Sub(f.BeganAt) > time.Minute}
	err = anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectGaps), args, &expected, &unwatched)
	return expected, unwatched, Explain("look for the kept events of a flow", err)
}

// selectIDFree also looks for the flow itself, whose purge may commit before the new flow is inserted.
const selectIDFree = `
select (extract(epoch from greatest('epoch', (select now() from {{schema}}.flow where aggregate_id = $1 and definition = $2),
	(select max(committed_by) from (select committed_by from {{schema}}.flow_kept where aggregate_id = $1 and definition = $2 and kind = 'purged' offset 0) k)
)) * 1000000)::bigint`

// IDFreeSince returns when the previous flow with an id was purged. It is long ago if that is not remembered.
func (tx Tx) IDFreeSince(ctx context.Context, definition, aggregateID string) (time.Time, error) {
	var micros int64
	err := anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectIDFree), []any{aggregateID, definition}, &micros)
	return time.UnixMicro(micros).UTC(), Explain("look for an earlier flow", err)
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
