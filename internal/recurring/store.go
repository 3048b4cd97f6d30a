package recurring

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
)

// The errors of an operator's actions.
var (
	ErrNotFound = errors.New("outbox: no such recurring event")
	ErrDeclared = errors.New("outbox: a running process declares the recurring event: pause it, or take it out of the code and wait 3 minutes")
)

// What is wrong with a schedule, the worst first. The admin API shows these values.
const (
	Wrong      = "wrong"      // the relay cannot follow its timing
	Late       = "late"       // no relay has made an occurrence that is a minute overdue
	Ahead      = "ahead"      // it was planned by a clock that was over a minute ahead of today's
	Skipping   = "skipping"   // it skips occurrences, and its latest event is 10 minutes old
	Undeclared = "undeclared" // it is from code, and no process has declared it for 10 minutes
	Contested  = "contested"  // an hour after its latest change, processes still declare different versions
)

// A Schedule is a row of table recurring, without the event's content.
type Schedule struct {
	Name string
	Timing
	Missed                                          string
	SkipUnsettled                                   bool
	Consumer, EventType, AggregateType, AggregateID string // a published event has no consumer

	FromCode, Declared, Paused bool
	NextAt, LastAt, DeclaredAt time.Time // zero if there is none
	LastEventID                string
	Skipped                    int    // occurrences since the last event
	Trouble                    string // "" if all is well
	Problem                    string // the reason for Wrong
}

const lastIsUnsettled = `exists (select from {{schema}}.outbox o where o.id = r.last_event_id and o.status not in ('dispatched', 'skipped'))
	or exists (select from {{schema}}.topic_event e join {{schema}}.topic_subscriber s using (event_type) where e.id = r.last_event_id
		and (not s.removed and s.place < e.position or (select status not in ('dispatched', 'skipped') from {{schema}}.outbox where id = {{schema}}.topic_copy_id(e.id, s.consumer, s.run))))`

const (
	// PlannedAhead is the SQL condition that the schedule r has passed a time that the database's clock has not reached.
	PlannedAhead = `greatest(r.last_at, r.since) > now() + r.ahead + interval '1 minute'`
	// ForgetEarlyEvent is the SQL assignment for a schedule r that goes on from now. An event that was made early may wait
	// for its time, and SkipUnsettled must not wait for that.
	ForgetEarlyEvent = `last_at = case when r.last_at is not null then least(r.last_at, now() + r.ahead) end,
		last_event_id = case when r.last_at > now() + r.ahead + interval '1 minute' then null else r.last_event_id end`
)

const troubleSQL = `case when r.paused then '' when r.problem is not null then '` + Wrong + `'
	when least(r.check_at, r.next_at - r.ahead) < now() - interval '1 minute' then '` + Late + `'
	when ` + PlannedAhead + ` then '` + Ahead + `'
	when r.skipped > 0 and r.last_at < now() - interval '10 minutes' and (` + lastIsUnsettled + `) then '` + Skipping + `'
	when r.declared_at < now() - interval '10 minutes' then '` + Undeclared + `'
	when r.contested_at > now() - interval '3 minutes' and r.changed_at < now() - interval '1 hour' then '` + Contested + `' else '' end`

const scheduleColumns = `r.name, r.cron, r.zone, (extract(epoch from r.every) * 1000)::bigint, r.missed, r.skip_unsettled, r.consumer, r.event_type,
	r.aggregate_type, r.aggregate_id, r.version is not null, ` + isDeclared + `, r.paused, r.since, r.next_at, r.last_at, r.declared_at,
	coalesce(r.last_event_id::text, ''), r.skipped, ` + troubleSQL + `, coalesce(r.problem, '')`

func scanSchedule(row pgx.CollectableRow, more ...any) (s Schedule, err error) {
	var every int64
	var since time.Time
	var next, last, declared *time.Time
	err = row.Scan(append([]any{&s.Name, &s.Cron, &s.Zone, &every, &s.Missed, &s.SkipUnsettled, &s.Consumer, &s.EventType, &s.AggregateType,
		&s.AggregateID, &s.FromCode, &s.Declared, &s.Paused, &since, &next, &last, &declared, &s.LastEventID, &s.Skipped, &s.Trouble, &s.Problem}, more...)...)
	s.Every = time.Duration(every) * time.Millisecond
	s.NextAt = orZero(next)
	s.LastAt = orZero(last)
	s.DeclaredAt = orZero(declared)
	if s.Paused || s.Problem != "" {
		s.NextAt = time.Time{}
	} else if next == nil { // no relay has looked at it yet
		if times, err := s.Parse(); err == nil {
			s.NextAt = times.Next(since)
		}
	}
	return s, err
}

func orZero(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.UTC()
}

// A Store reads and changes an outbox's schedules for operators.
type Store struct {
	DB     readcommitted.DB
	Schema Schema
}

// List returns up to limit schedules, by name, from a name on.
func (s Store) List(ctx context.Context, from string, limit int) ([]Schedule, error) {
	return s.query(ctx, `select `+scheduleColumns+` from {{schema}}.recurring r where name >= $1 order by name limit $2`, from, limit)
}

// Get returns one schedule.
func (s Store) Get(ctx context.Context, name string) (Schedule, error) {
	return s.one(ctx, `select `+scheduleColumns+` from {{schema}}.recurring r where name = $1`, name)
}

// Pause stops a schedule's occurrences. It lasts through deploys. Times that are overdue become a [Former] timing.
func (s Store) Pause(ctx context.Context, name string) (Schedule, error) {
	return s.one(ctx, `update {{schema}}.recurring r set paused = true, check_at = null,
		former_timings = case when check_at is null then former_timings when next_at > now() + ahead then '[]'
			else case when next_at is not null or (former_timings -> -1 ->> 'until')::timestamptz = since then former_timings else '[]' end || jsonb_build_object(
				'cron', cron, 'zone', zone, 'every_ms', (extract(epoch from every) * 1000)::bigint, 'since', since, 'until', now() + ahead) end
		where name = $1 returning `+scheduleColumns, name)
}

// pausedWhileOverdue is the SQL condition that a paused schedule may have times from before its pause. The trigger
// recurring_retimed has the same.
const pausedWhileOverdue = `paused and coalesce(next_at <= (former_timings -> -1 ->> 'until')::timestamptz, since = (former_timings -> -1 ->> 'since')::timestamptz)`

// Resume continues a paused schedule, and leaves out the times of the pause: they become a [Former] timing without
// occurrences. It also has the relay try a wrong schedule again.
func (s Store) Resume(ctx context.Context, name string) (Schedule, error) {
	return s.one(ctx, `update {{schema}}.recurring r set paused = false, problem = null, check_at = coalesce(check_at, now()), `+ForgetEarlyEvent+`,
		since = case when check_at is null then now() + ahead else since end, next_at = case when check_at is not null or `+pausedWhileOverdue+` then next_at end,
		former_timings = former_timings || case when `+pausedWhileOverdue+` then jsonb_build_object('until', now() + ahead) else '[]' end
		where name = $1 and `+hasEvent+` returning `+scheduleColumns, name)
}

// hasEvent is false for the empty row that an erasure leaves of a paused schedule, until a process declares it again.
const hasEvent = `version is distinct from 'erased'`

// Run makes an extra event now, whatever the schedule's state.
func (s Store) Run(ctx context.Context, name string) (Schedule, error) {
	id, err := uuid.NewV7()
	if err != nil {
		return Schedule{}, err
	}
	return s.one(ctx, `
with changed as (update {{schema}}.recurring set last_at = now() + ahead, last_event_id = $2, skipped = 0 where name = $1 and `+hasEvent+` returning *),
occurrences as (select name, last_event_id as id, last_at as at, 0 as missed, null::text as zone from changed), `+InsertEvents+`
select `+scheduleColumns+` from changed r`, name, id.String())
}

// Remove deletes a schedule that no process declares. The events that it has made stay.
func (s Store) Remove(ctx context.Context, name string) (Schedule, error) {
	removed, err := s.one(ctx, `delete from {{schema}}.recurring r where name = $1 and not `+isDeclared+` returning `+scheduleColumns, name)
	if errors.Is(err, ErrNotFound) {
		if _, err = s.Get(ctx, name); err == nil {
			err = ErrDeclared
		}
	}
	return removed, err
}

func (s Store) one(ctx context.Context, statement, name string, args ...any) (Schedule, error) {
	var found []Schedule
	if ValidName(name) {
		var err error
		if found, err = s.query(ctx, statement, append([]any{name}, args...)...); err != nil {
			return Schedule{}, err
		}
	}
	if len(found) == 0 {
		return Schedule{}, fmt.Errorf("%w: %.130q", ErrNotFound, name)
	}
	return found[0], nil
}

func (s Store) query(ctx context.Context, statement string, args ...any) ([]Schedule, error) {
	rows, err := s.DB.Query(ctx, s.Schema.SQL(statement), args...)
	if err != nil {
		return nil, fmt.Errorf("outbox: recurring events: %w", err)
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (Schedule, error) { return scanSchedule(row) })
}
