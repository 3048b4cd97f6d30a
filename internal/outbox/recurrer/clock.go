package recurrer

import (
	"context"
	"fmt"
	"sync"
	"time"

	"jetmesh/internal/recurring"
)

// A clockWatch notices when the database's clock has been ahead and has come back. Schedules that were planned meanwhile
// would wait until the clock reaches their next time again.
//
// A clock that has only been set back must not count: its schedules would repeat times that have had their events. The
// watch tells the two apart by this process's monotonic clock. It must work without the relay's lease, because
// a jump forward ends the lease.
type clockWatch struct {
	mu            sync.Mutex
	dbTime, local time.Time     // of the first observation
	highest       time.Duration // the furthest that the clock has been ahead since the latest rewind
}

// observe records the database's time, and returns how far it has moved ahead since the first observation.
func (w *clockWatch) observe(now time.Time) (ahead time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.local.IsZero() {
		w.dbTime, w.local = now, time.Now()
	}
	ahead = now.Sub(w.dbTime) - time.Since(w.local)
	w.highest = max(w.highest, ahead)
	return ahead
}

// state reports whether the watch has had an observation, and the furthest that the clock has been ahead.
func (w *clockWatch) state() (started bool, highest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.local.IsZero(), w.highest
}

func (w *clockWatch) recordRewind(ahead time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.highest = ahead
}

// rewindSchedules restarts from now the schedules that were planned while the clock was ahead. A time that got its event
// early gets no second one, because the event's id is the same. Two kinds of schedule are left alone:
//   - A schedule that makes an event for every missed time has already made all events up to its next time.
//   - A schedule whose early event may be purged before its time would make that event twice.
//
// $1 and $2 are the retentions of rows and of topics.
const rewindSchedules = `
update {{schema}}.recurring r set since = now() + ahead, next_at = null, check_at = now(), former_timings = '[]', ` + recurring.ForgetEarlyEvent + `
where check_at is not null and missed <> '` + recurring.MissedAll + `' and ` + recurring.PlannedAhead + `
	and (last_at is null or last_at < now() + case when consumer <> '' then $1::interval
		else coalesce((select retention from {{schema}}.topic t where t.event_type = r.event_type), $2::interval) end)`

// followClock rewinds the schedules once a clock that was ahead has come back. It asks the database only at the start,
// and while the clock is ahead.
func (r *Recurrer) followClock(ctx context.Context) error {
	started, highest := r.clock.state()
	if started && highest <= recurring.Grace {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	var now time.Time
	if err := r.DB.QueryRow(ctx, `select now()`).Scan(&now); err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	ahead := r.clock.observe(now)
	cameBack := highest-ahead > recurring.Grace && ahead > -recurring.Grace
	if !cameBack {
		return nil
	}
	tag, err := r.DB.Exec(ctx, r.Schema.SQL(rewindSchedules), r.Retention, r.TopicRetention)
	if err != nil {
		return fmt.Errorf("rewind recurring events: %w", err)
	}
	r.clock.recordRewind(ahead)
	r.Log.Warn().Dur("by", highest-ahead).Int64("schedules", tag.RowsAffected()).Msg("the Postgres clock was ahead: recurring events go on from now")
	return nil
}
