package recurrer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/outbox/progress"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/recurring"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/errortext"
)

// A Recurrer makes the recurring events of one outbox.
type Recurrer struct {
	DB       readcommitted.DB
	Schema   store.Schema
	Instance string        // the relay's name as a holder of the lease
	Timeout  time.Duration // of one transaction
	Log      zerolog.Logger

	Retention, TopicRetention time.Duration // of outbox rows, and of topics that set none

	// The relay sets these for [Recurrer.RunBetweenSessions].
	SchemaValid atomic.Bool // a session has checked the schema's version
	InSession   atomic.Bool // a session's loop is calling MakeEvents

	Made, Missed, Skipped atomic.Int64 // occurrences, for the relay's metrics

	clock clockWatch
	mu    sync.Mutex // held by MakeEvents, so that a recovery's call skips no schedule that another call has locked
}

// AppliedOutcomes tells whether the rows are up to date. An event that looks unsettled may have been handled, with its
// outcome still in NATS. Times are by the database's clock.
type AppliedOutcomes interface {
	// Cover reports whether the rows show every outcome that NATS had at a time.
	Cover(at time.Time) bool
	// Ask starts a check in the background. Once the check has passed, Cover(now) is true.
	Ask(now time.Time)
}

// noSession is the AppliedOutcomes between sessions, when the relay applies no outcomes.
type noSession struct{}

func (noSession) Cover(time.Time) bool { return false }
func (noSession) Ask(time.Time)        {}

// selectDueSchedules locks the schedules that are due. It passes over those that another transaction is changing.
const selectDueSchedules = `
select name, cron, zone, (extract(epoch from every) * 1000)::bigint, missed, since, next_at, now() + ahead, ahead > '0', skip_unsettled,
	coalesce(last_event_id::text, ''), skipped > 0, former_timings
from {{schema}}.recurring where check_at <= now() order by check_at limit 200 for update skip locked`

// advanceSchedules advances the schedules in $1 to their next times, and inserts an event for each occurrence in $2. If a
// schedule has missed times, its column since becomes the current time. Should the clock be ahead, rewindSchedules later
// finds the schedule by that column, even if it made no event.
const advanceSchedules = `
with occurrences as (select * from json_to_recordset($2::json) o (name text, id uuid, at timestamptz, missed bigint, zone text)),
changed as (
	update {{schema}}.recurring r set next_at = u.next, problem = u.problem, since = coalesce(u.since, r.since),
		check_at = case when u.undecided then now() + interval '400 ms' else u.next - r.ahead end,
		last_at = coalesce(u.last, r.last_at), last_event_id = coalesce(u.last_id, r.last_event_id),
		skipped = least(case when u.last is null then r.skipped else 0 end + u.skipped, 1e9)
	from json_to_recordset($1::json) u (name text, next timestamptz, problem text, last timestamptz, last_id uuid, skipped bigint, undecided boolean,
		since timestamptz)
	where r.name = u.name returning r.*
), ` + recurring.InsertEvents + `
select`

// A dueSchedule is a row of selectDueSchedules. Its exported fields are encoded as JSON for $1 of advanceSchedules.
type dueSchedule struct {
	timing        recurring.Timing
	missed        string // the policy for missed times
	since, now    time.Time
	first         *time.Time // column next_at: the first time that has no event yet
	inTest        bool       // a test has advanced the schedule's clock
	skipUnsettled bool
	previousID    string
	wasSkipping   bool
	former        []recurring.Former
	missedTimes   int // set by plan

	Name    string    `json:"name"`
	Next    time.Time `json:"next,omitzero"`
	Problem string    `json:"problem,omitempty"`
	Last    time.Time `json:"last,omitzero"`
	LastID  string    `json:"last_id,omitempty"`
	Skipped int       `json:"skipped"`
	Since   time.Time `json:"since,omitzero"`
	// Undecided means that the previous event looks unsettled, but its outcome may be on its way.
	Undecided bool `json:"undecided"`
}

// plan returns the occurrences for which the schedule creates events now. It also sets the exported fields of d, which
// advanceSchedules stores.
func (d *dueSchedule) plan(source string, previous progress.Event, applied AppliedOutcomes) (events []recurring.Event) {
	times, err := d.timing.Parse()
	if err != nil {
		d.Problem = errortext.Storable(strings.TrimPrefix(err.Error(), "mesh: "))
		return nil
	}
	times, first := times.Continue(d.former, d.since, d.first)
	d.first = &first
	unsettled := previous.Unsettled()
	isDue := !first.IsZero() && !first.After(d.now)
	if isDue && d.skipUnsettled && unsettled && !d.inTest && !applied.Cover(first) {
		applied.Ask(d.now)
		d.Undecided = true
		d.Next = first
		return nil
	}
	if d.inTest { // a test has advanced the schedule's clock; do not treat the jump as an outage
		d.missed = recurring.MissedAll
	}
	var due []recurring.Occurrence
	if !first.IsZero() {
		due, d.missedTimes, d.Next = times.Plan(first, d.now, d.missed)
	}
	if d.missedTimes > 0 {
		d.Since = d.now
	}
	if d.Next.IsZero() {
		d.Problem = "its expression has no time in the next five years"
	}
	for _, o := range due {
		if d.skipUnsettled && unsettled {
			d.Skipped++
			continue
		}
		event := times.Event(source, d.Name, o)
		d.Last = event.At
		d.LastID = event.ID
		unsettled = true
		events = append(events, event)
	}
	return events
}

// MakeEvents creates the events of the schedules that are due, and returns the number of schedules that it
// processed. It locks the schedules' rows until it commits, so it need not check the lease.
func (r *Recurrer) MakeEvents(ctx context.Context, source string, applied AppliedOutcomes) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	var schedules []*dueSchedule
	events := []recurring.Event{}
	err := pgx.BeginTxFunc(ctx, r.DB.Pool, readcommitted.Options, func(tx pgx.Tx) (err error) {
		// The idle timeout releases the row locks if this relay freezes, so that the next relay can process the
		// schedules.
		if _, err := tx.Exec(ctx, progress.UseIndexes+`, set_config('lock_timeout', '1s', true), set_config('idle_in_transaction_session_timeout', '10s', true)`); err != nil {
			return err
		}
		var previousIDs []string
		schedules, err = store.QueryAll(ctx, tx, func(row pgx.CollectableRow) (*dueSchedule, error) {
			d := new(dueSchedule)
			every := int64(0)
			err := row.Scan(&d.Name, &d.timing.Cron, &d.timing.Zone, &every, &d.missed, &d.since, &d.first, &d.now, &d.inTest, &d.skipUnsettled, &d.previousID,
				&d.wasSkipping, &d.former)
			d.timing.Every = time.Duration(every) * time.Millisecond
			if d.skipUnsettled && d.previousID != "" {
				previousIDs = append(previousIDs, d.previousID)
			}
			return d, err
		}, r.Schema.SQL(selectDueSchedules))
		if err != nil || len(schedules) == 0 {
			return err
		}
		if first := schedules[0]; !first.inTest {
			r.clock.observe(first.now)
		}
		previous, err := progress.Read(ctx, anydriver.PgxQuerier{DB: tx}, r.Schema, previousIDs)
		if err != nil {
			return err
		}
		began := time.Now()
		for i, d := range schedules {
			if i > 0 && time.Since(began) > time.Second {
				// After a long outage, counting the missed occurrences is slow. Leave the remaining schedules to the
				// next call.
				schedules = schedules[:i]
				break
			}
			events = append(events, d.plan(source, previous[d.previousID], applied)...)
		}
		changes, _ := json.Marshal(schedules) // their times are within the years that JSON allows
		made, _ := json.Marshal(events)
		_, err = tx.Exec(ctx, r.Schema.SQL(advanceSchedules), string(changes), string(made))
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("make recurring events: %w", err)
	}
	r.Made.Add(int64(len(events)))
	for _, d := range schedules {
		r.reportSchedule(d)
	}
	return len(schedules), nil
}

// reportSchedule counts and logs the times that got no event, and what is wrong with the schedule.
func (r *Recurrer) reportSchedule(d *dueSchedule) {
	r.Missed.Add(int64(d.missedTimes))
	r.Skipped.Add(int64(d.Skipped))
	if d.missedTimes > 0 {
		r.Log.Warn().Str("name", d.Name).Int("times", d.missedTimes).Time("since", *d.first).Str("missed", d.missed).Msg("a recurring event has missed some of its times")
	}
	if d.Skipped > 0 && !d.wasSkipping {
		r.Log.Info().Str("name", d.Name).Str("event_id", cmp.Or(d.LastID, d.previousID)).Msg("a recurring event skips its times while its latest event is unsettled")
	}
	if d.Problem != "" {
		r.Log.Warn().Str("name", d.Name).Str("problem", d.Problem).Msg("a recurring event is wrong, and makes no events")
	}
}

// selectUnattended returns the outbox's source id if a schedule is due, and no other relay than $1 holds the lease. A
// copy of the database must make no events.
const selectUnattended = `
select source_id::text from {{schema}}.meta
where home = {{schema}}.home() and (lease_until > now() and lease_holder <> all($1)) is not true
	and (select min(check_at) from {{schema}}.recurring) <= now()`

// RunBetweenSessions makes recurring events while InSession is false, until stop is called. Without NATS, no session can
// start, and the last one may be slow to end. The same goroutine watches the database's clock, also during sessions.
func (r *Recurrer) RunBetweenSessions(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for range retry.Every(ctx, time.Second) {
			if err := errors.Join(r.followClock(ctx), r.makeUnattended(ctx)); err != nil && ctx.Err() == nil {
				r.Log.Debug().Err(err).Msg("cannot make recurring events between sessions") // the sessions report Postgres's errors
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// makeUnattended makes the events that are due while neither a session nor another relay does.
func (r *Recurrer) makeUnattended(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	holders := []string{r.Instance, r.Instance + store.HolderStarting}
	for r.SchemaValid.Load() && !r.InSession.Load() {
		var source string
		err := r.DB.QueryRow(ctx, r.Schema.SQL(selectUnattended), holders).Scan(&source)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err != nil {
			return err
		}
		if n, err := r.MakeEvents(ctx, source, noSession{}); err != nil || n == 0 {
			return err
		}
	}
	return nil
}
