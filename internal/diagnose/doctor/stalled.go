package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
)

// stalledAfter is how long an event may make no progress before doctor reports it.
const stalledAfter = time.Minute

// stalledEventsSQL finds, for each consumer, the event that has made no progress for the longest time.
//
// An event's age is no guide, since a moving backlog is old too. So the query takes each consumer's first in-flight
// event, and measures from the last update of that event or of the 100 before it, which is roughly when the event
// became next in line. A retry or a postponed event is measured from its planned time.
//
// It also looks for an earlier event of the aggregate that waits for its retry, since an ordered subscription waits with it.
//
// The query does a skip scan over the index outbox_tracked_consumer, and reads at most 20,000 failed rows.
const stalledEventsSQL = `
with recursive first (state, consumer, seq) as (
	select s.state, o.consumer, o.seq from unnest(array['dispatching', 'replay', 'republish', 'redeliver']) s (state), lateral (
		select consumer, seq from {{schema}}.outbox where tracked_status between s.state and s.state order by tracked_status, consumer, seq limit 1
	) o
	union all
	select f.state, o.consumer, o.seq from first f, lateral (
		select consumer, seq from {{schema}}.outbox where (tracked_status, consumer) > (f.state, f.consumer) and tracked_status <= f.state
		order by tracked_status, consumer, seq limit 1
	) o
),
waiting as (
	select f.consumer, (select id from {{schema}}.outbox where seq = f.seq), false as retry, greatest((select next_retry_at from {{schema}}.outbox where seq = f.seq and f.state = 'redeliver'), (
		select max(updated_at) from (
			select updated_at from {{schema}}.outbox where consumer between f.consumer and f.consumer and (consumer, seq) <= (f.consumer, f.seq)
			order by consumer desc, seq desc limit 101
		) before
	)) as since
	from first f
	union all
	select consumer, id, true, greatest(next_retry_at, updated_at) from (
		select consumer, id, next_retry_at, updated_at from {{schema}}.outbox where tracked_status between 'failed' and 'failed'
		order by tracked_status desc, seq desc limit 20000
	) failed where next_retry_at is not null
)
select distinct on (w.consumer) w.consumer, w.id::text, retry, extract(epoch from now() - since)::float8, coalesce(head.id::text, ''),
	coalesce((select ` + eventstate.WaitSQL + ` from {{schema}}.outbox o where o.id = w.id), '')
from waiting w left join lateral (
	select h.id from {{schema}}.outbox e, lateral (
		select id, consumer, aggregate_type, status, next_retry_at from {{schema}}.outbox
		where aggregate_id between e.aggregate_id and e.aggregate_id and (aggregate_id, seq) < (e.aggregate_id, e.seq)
		order by aggregate_id desc, seq desc limit 1000
	) h
	where e.id = w.id and not w.retry and (h.consumer, h.aggregate_type, h.status) = (e.consumer, e.aggregate_type, 'failed') and h.next_retry_at is not null
	limit 1
) head on true
where since < now() - make_interval(secs => $1) order by w.consumer, head.id is not null, since`

// checkStalledEvents reports events that are stuck for any reason. Other checks report specific causes.
var checkStalledEvents = check{"outbox.stalled", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	err = e.readInIndexOrder(ctx, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, e.Schema.SQL(stalledEventsSQL), stalledAfter.Seconds()) // CollectRows returns the error
		findings, err = pgx.CollectRows(rows, scanStalled)
		return err
	})
	return findings, err
}}

func scanStalled(row pgx.CollectableRow) (Finding, error) {
	var consumer, id, head, wait string
	var retry bool
	var secs float64
	if err := row.Scan(&consumer, &id, &retry, &secs, &head, &wait); err != nil {
		return Finding{}, err
	}
	since := time.Duration(secs * float64(time.Second))
	f := ok("event %s has made no progress for %s", id, formatAge(since)).fact("eventId", id).fact("stalledSeconds", seconds(since))
	f.Subject = consumer
	if retry {
		f.Found = fmt.Sprintf("the retry of event %s has been due for %s", id, formatAge(since))
	}
	if wait != "" {
		f = f.fact("wait", wait)
	}
	if head != "" {
		f = f.fact("retryingEventId", head)
	}
	return f.warn(func(flag string) string {
		return "its handler may hang or be slow, or its subscriber may be paused or not running: see `jetmesh trace " + id + flag + "` and `jetmesh subs ls`"
	}), nil
}

// excusePlannedWaits takes back the warnings about events that wait for a handler within its Timeout, or for the time that
// an ordered subscription has planned.
func (e *examination) excusePlannedWaits(findings []Finding) {
	for i := range findings {
		f := &findings[i]
		if f.Check != checkStalledEvents.name {
			continue
		}
		id, _ := f.Facts["eventId"].(string)
		secs, _ := f.Facts["stalledSeconds"].(float64)
		head, _ := f.Facts["retryingEventId"].(string)
		for _, s := range e.subscriptions {
			if !slices.Contains(s.Consumers, f.Subject) {
				continue
			}
			switch run := e.health.LongRunBefore(s.Name, id, time.Duration(secs)*time.Second); {
			case run != "":
				f.Found = run + ", which is within its Timeout"
			case head != "" && s.Durable != nil && s.Durable.Ordered:
				f.Found = "event " + id + " waits for the retry of event " + head
			default:
				continue
			}
			f.excuse()
		}
	}
}
