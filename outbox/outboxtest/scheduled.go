package outboxtest

import (
	"context"
	"time"

	"jetmesh/internal/private/meshaccess"
)

// advanceScheduled moves scheduled events earlier, but not before 1970, the earliest time that the table accepts.
const (
	advance             = `$1::bigint * interval '1 microsecond'`
	setEarlierNotBefore = `set not_before = greatest(not_before - ` + advance + `, 'epoch'), debounce_until = debounce_until - ` + advance
	advanceScheduled    = `with written as (update {{schema}}.scheduled ` + setEarlierNotBefore + `),
		recurring as (update {{schema}}.recurring set ahead = ahead + ` + advance + `, check_at = check_at - ` + advance + `)
		update {{schema}}.topic_scheduled ` + setEarlierNotBefore
)

// Advance brings every scheduled event d closer to its time, so those that are scheduled within d become due, in their
// order. That includes debounced events, and the occurrences of recurring ones; with SkipUnsettled, only the first. Calls
// add up. Call [Env.Settle] to have the events handled.
//
// No clock changes: retries, delayed commands and events that are scheduled afterwards keep their times.
func (e *Env) Advance(d time.Duration) {
	e.tb.Helper()
	if d < 0 {
		e.tb.Fatalf("outboxtest: Advance(%s): the duration must not be negative", d)
	}
	e.start(meshaccess.Private.IsTask) // declares the recurring events
	ctx, cancel := context.WithTimeout(e.tb.Context(), e.Timeout)
	defer cancel()
	_, err := e.Pool.Exec(ctx, e.Schema.SQL(advanceScheduled), d.Microseconds())
	e.check("advance the scheduled events", err)
}

// dueEvents selects the due scheduled events. taken means that another event has the key, so the event never enters the
// outbox.
const dueEvents = `(select s.*, exists (select from {{schema}}.outbox o where (o.id = s.id or o.idempotency_key = s.idempotency_key)
	and (o.consumer, o.event_type) <> (s.consumer, s.event_type)) as taken from {{schema}}.scheduled s where not_before <= now()) due`

// logTaken logs the due events that Settle did not wait for because their keys are taken.
func (e *Env) logTaken() {
	e.tb.Helper()
	var n int
	var key string
	e.check("count scheduled events", e.Pool.QueryRow(e.tb.Context(),
		e.Schema.SQL(`select count(*), coalesce(min(coalesce(idempotency_key, id::text)), '') from `+dueEvents+` where taken`)).Scan(&n, &key))
	if n > 0 {
		e.tb.Logf("outboxtest: %d due events stay scheduled: events for another consumer or of another type have their keys, such as %q", n, key)
	}
}
