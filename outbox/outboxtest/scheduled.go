package outboxtest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// Advance brings every scheduled event d closer to its time. That includes debounced events, and the occurrences of
// recurring ones. Calls add up.
//
// It calls [Env.Settle] first, and again at each event's time, so a handler can cancel a later event. The rest of d
// passes for the events that the handler schedules, too. After 100 such stops for one type or schedule in a call, its
// events come in groups; with SkipUnsettled, only the first of each. A handler that schedules its next event is followed
// to the end if that takes under 1,000 stops. An Env that has no handler and has never settled only makes the events due.
//
// A flow that begins an undo during the call does not miss that undo's deadline, so the test can still answer it.
//
// No clock changes: retries, delayed commands and events that are scheduled afterwards keep their times. But the Time
// of a recurring event is advanced, so a time that a handler computes from it is further off by all calls so far.
// So is a flow's Until, if its date is from before those calls; the test's log names the step.
func (e *Env) Advance(d time.Duration) {
	e.tb.Helper()
	if d < 0 {
		e.tb.Fatalf("outboxtest: Advance(%s): the duration must not be negative", d)
	}
	handles := e.relaying || slices.ContainsFunc(e.unstarted, func(s mesh.Subscription) bool { return !engine.IsTask(s) })
	if !handles {
		e.start(engine.IsTask) // declares the recurring events
		e.logLateDeadlines()
		e.pass(d, nil)
		return
	}
	e.Settle()
	steps := newTimetable(e.readTimers(d), d)
	for left := d; left > 0; {
		step := steps.step(e.readTimers(left), left)
		e.pass(step, steps.spared)
		e.Settle()
		left -= step
	}
	for kind := range steps.grouped {
		e.tb.Logf("outboxtest: Advance(%s) gave the later events of %s in groups, so a handler that schedules its next event has missed runs: advance in shorter steps", d, kind)
	}
}

// span is the duration in parameter $1.
const span = `$1::bigint * interval '1 microsecond'`

const selectTimers = `
select id, kind, (extract(epoch from greatest(due_at, now()) - now()) * 1000000)::bigint,
	id in (select timer_id::text from {{schema}}.flow where state = 'undoing' and problem is null and step <> '') is true
from (
	select id::text, event_type, not_before from {{schema}}.scheduled where id not in (select id from ` + dueEvents + ` where taken)
	union all select id::text, event_type, not_before from {{schema}}.topic_scheduled
	union all select '', name, check_at from {{schema}}.recurring) t (id, kind, due_at)
where due_at <= now() + ` + span + ` order by due_at`

// readTimers returns the timers that run out within d, the earliest first.
func (e *Env) readTimers(d time.Duration) []timer {
	e.tb.Helper()
	rows, _ := e.Pool.Query(e.tb.Context(), e.Schema.SQL(selectTimers), d.Microseconds()) // CollectRows returns the error
	timers, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (t timer, err error) {
		var micros int64
		err = row.Scan(&t.id, &t.kind, &micros, &t.endsUndo)
		t.wait = time.Duration(micros) * time.Microsecond
		return t, err
	})
	e.check("read the scheduled events", err)
	return timers
}

// moveTimers moves events earlier, but not before 1970, the earliest time that the table accepts.
const (
	moveEarlier = `set not_before = greatest(not_before - ` + span + `, 'epoch'), debounce_until = debounce_until - ` + span
	moveTimers  = `
with written as (update {{schema}}.scheduled ` + moveEarlier + ` where (id::text = any($2)) is not true),
published as (update {{schema}}.topic_scheduled ` + moveEarlier + `)
update {{schema}}.recurring set ahead = ahead + ` + span + `, check_at = check_at - ` + span
)

// aheadOfNewSchedules gives later schedules the calendar of the others. On an earlier one they would repeat times, and
// their events would be dropped as duplicates.
const aheadOfNewSchedules = `alter table {{schema}}.recurring alter column ahead set default %[1]d * interval '1 microsecond',
	alter column since set default clock_timestamp() + %[1]d * interval '1 microsecond'`

// pass brings all timers d closer, except the events with the spared ids.
func (e *Env) pass(d time.Duration, spared []string) {
	e.tb.Helper()
	ctx, cancel := context.WithTimeout(e.tb.Context(), e.Timeout)
	defer cancel()
	e.advancedMicros += d.Microseconds()
	_, err := e.Pool.Exec(ctx, e.Schema.SQL(fmt.Sprintf(aheadOfNewSchedules, e.advancedMicros)))
	e.check("advance the calendar", err)
	_, err = e.Pool.Exec(ctx, e.Schema.SQL(moveTimers), d.Microseconds(), spared)
	e.check("advance the scheduled events", err)
}

// dueEvents selects the due scheduled events. taken means that another event has the key, so the event never enters the
// outbox.
const dueEvents = `(select s.*, exists (select from {{schema}}.outbox o where (o.id = s.id or o.idempotency_key = s.idempotency_key)
	and ((o.consumer, o.event_type) <> (s.consumer, s.event_type) or s.blocked_by = 'key')) as taken from {{schema}}.scheduled s where not_before <= now()) due`

// logTaken logs the due events that Settle did not wait for because their keys are taken.
func (e *Env) logTaken() {
	e.tb.Helper()
	var n int
	var key string
	e.check("count scheduled events", e.Pool.QueryRow(e.tb.Context(),
		e.Schema.SQL(`select count(*), coalesce(min(coalesce(idempotency_key, id::text)), '') from `+dueEvents+` where taken`)).Scan(&n, &key))
	if n > 0 {
		e.tb.Logf("outboxtest: %d due events stay scheduled: events of another subscriber, type or aggregate have their keys, such as %q", n, key)
	}
}
