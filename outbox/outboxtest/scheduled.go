package outboxtest

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// simultaneous is the span within which scheduled events share a step of Advance, as those that one loop has written.
const simultaneous = 100 * time.Millisecond

// Advance brings every scheduled event d closer to its time. That includes debounced events, and the occurrences of
// recurring ones. Calls add up.
//
// It calls [Env.Settle] first, and again at each event's time, so a handler can cancel a later event. The occurrences
// between two such times come together; with SkipUnsettled, only the first of them. An Env that has no handler and has
// never settled only makes the events due.
//
// No clock changes: retries and delayed commands keep their times. So do events that are scheduled afterwards, or by
// the handlers of events that become due.
func (e *Env) Advance(d time.Duration) {
	e.tb.Helper()
	if d < 0 {
		e.tb.Fatalf("outboxtest: Advance(%s): the duration must not be negative", d)
	}
	settle := e.Settle
	if !e.relaying && !slices.ContainsFunc(e.unstarted, func(s mesh.Subscription) bool { return !meshaccess.Private.IsTask(s) }) {
		e.start(meshaccess.Private.IsTask) // declares the recurring events
		settle = func() {}
	}
	settle()
	plan := e.readTimetable()
	var passed int64
	for _, stop := range plan.stops(d.Microseconds()) {
		if len(plan.recurring) > 0 { // their occurrences come before the event that ends the step
			e.advance(advanceRecurring, stop-passed, plan.recurring)
			settle()
		}
		e.advance(advanceScheduled, stop-passed, plan.ids, plan.times, passed)
		settle()
		passed = stop
	}
}

// A timetable holds what was scheduled when Advance began.
type timetable struct {
	now       time.Time
	ids       []string
	times     []time.Time // of ids, the earliest first
	recurring []string
}

const selectTimetable = `
select now(), array_agg(id::text order by not_before, id), array_agg(not_before order by not_before, id), array(select name from {{schema}}.recurring)
from (select id, not_before from {{schema}}.scheduled union all select id, not_before from {{schema}}.topic_scheduled) s`

func (e *Env) readTimetable() (t timetable) {
	e.tb.Helper()
	e.check("read the scheduled events", e.Pool.QueryRow(e.tb.Context(), e.Schema.SQL(selectTimetable)).Scan(&t.now, &t.ids, &t.times, &t.recurring))
	return t
}

// stops returns the microseconds from now at which events become due before end, and then end.
func (t timetable) stops(end int64) (stops []int64) {
	var last int64
	for _, at := range t.times {
		wait := at.Sub(t.now).Microseconds()
		if stop := wait + simultaneous.Microseconds(); wait > last && stop < end {
			stops = append(stops, stop)
			last = stop
		}
	}
	return append(stops, end)
}

// advanceScheduled moves the events $2 earlier, but not before 1970, the earliest time that the table accepts. Their
// times $3 have moved by $4 so far; an event with another time has been rescheduled, and stays.
const (
	step        = `$1::bigint * interval '1 microsecond'`
	moveEarlier = `set not_before = greatest(not_before - ` + step + `, 'epoch'), debounce_until = debounce_until - ` + step + `
		where (id, not_before + $4::bigint * interval '1 microsecond') in (select * from unnest($2::uuid[], $3::timestamptz[]))`
	advanceScheduled = `with written as (update {{schema}}.scheduled ` + moveEarlier + `) update {{schema}}.topic_scheduled ` + moveEarlier
	advanceRecurring = `update {{schema}}.recurring set ahead = ahead + ` + step + `, check_at = check_at - ` + step + ` where name = any($2)`
)

func (e *Env) advance(statement string, args ...any) {
	e.tb.Helper()
	ctx, cancel := context.WithTimeout(e.tb.Context(), e.Timeout)
	defer cancel()
	_, err := e.Pool.Exec(ctx, e.Schema.SQL(statement), args...)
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
