package outboxtest

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// Advance brings every scheduled event d closer to its time. That includes debounced events, and the occurrences of
// recurring ones. Calls add up.
//
// It calls [Env.Settle] first, and again at each event's time, so a handler can cancel a later event. After a schedule's
// first 100 occurrences in a call, the rest come in groups; with SkipUnsettled, only the first of each. An Env that has
// no handler and has never settled only makes the events due.
//
// An event that a handler schedules on the way keeps its whole wait, unless an event with a later time would overtake
// it: then it comes in its turn.
//
// No clock changes: retries, delayed commands and events that are scheduled afterwards keep their times. But the Time
// of a recurring event is advanced, so a time that a handler computes from it is further off by all calls so far.
func (e *Env) Advance(d time.Duration) {
	e.tb.Helper()
	if d < 0 {
		e.tb.Fatalf("outboxtest: Advance(%s): the duration must not be negative", d)
	}
	if !e.relaying && !slices.ContainsFunc(e.unstarted, func(s mesh.Subscription) bool { return !meshaccess.Private.IsTask(s) }) {
		e.start(meshaccess.Private.IsTask) // declares the recurring events
		e.timetable.begin(e.readTimers())
		e.move(e.timetable.pass(d))
		return
	}
	e.Settle()
	e.timetable.begin(e.readTimers())
	for left := d; left > 0; {
		moves, passed := e.timetable.step(left)
		e.move(moves)
		e.Settle()
		e.timetable.update(e.readTimers())
		left -= passed
	}
	for kind, n := range e.timetable.steps {
		if n > maxSteps {
			e.tb.Logf("outboxtest: Advance(%s) gave the events of %s in groups after the first %d: advance in shorter steps", d, kind, maxSteps)
		}
	}
}

// selectTimers gives a paused schedule a time that never comes.
const selectTimers = `
select id::text, event_type, false, not_before, now() from {{schema}}.scheduled
union all select id::text, event_type, false, not_before, now() from {{schema}}.topic_scheduled
union all select name, name, true, coalesce(check_at, '9999-01-01'), now() from {{schema}}.recurring`

func (e *Env) readTimers() []timer {
	e.tb.Helper()
	rows, _ := e.Pool.Query(e.tb.Context(), e.Schema.SQL(selectTimers)) // CollectRows returns the error
	timers, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (t timer, err error) {
		var now time.Time
		err = row.Scan(&t.id, &t.kind, &t.recurring, &t.at, &now)
		t.wait = t.at.Sub(now)
		return t, err
	})
	e.check("read the scheduled events", err)
	return timers
}

// moveTimers moves events earlier, but not before 1970, the earliest time that the table accepts. An event with another
// time has been rescheduled, and stays.
const (
	moveEarlier = `s set not_before = greatest(not_before - m.span, 'epoch'), debounce_until = debounce_until - m.span
	from m where s.id::text = m.id and s.not_before = m.at`
	moveTimers = `
with m as (select id, at, micros * interval '1 microsecond' as span from unnest($1::text[], $2::timestamptz[], $3::bigint[]) u (id, at, micros)),
written as (update {{schema}}.scheduled ` + moveEarlier + `),
published as (update {{schema}}.topic_scheduled ` + moveEarlier + `)
update {{schema}}.recurring set ahead = ahead + m.span, check_at = check_at - m.span from m where name = m.id`
)

func (e *Env) move(m moves) {
	e.tb.Helper()
	ctx, cancel := context.WithTimeout(e.tb.Context(), e.Timeout)
	defer cancel()
	_, err := e.Pool.Exec(ctx, e.Schema.SQL(moveTimers), m.ids, m.times, m.micros)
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
