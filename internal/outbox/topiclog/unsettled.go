package topiclog

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/outbox/line"
	"jetmesh/mesh"
)

const (
	maxUnsettledBytes = 64 << 20 // limit on the payload bytes of one subscriber's unsettled copies, except parked ones
	maxFairBytes      = 1 << 30  // the same for a fair subscriber

	minCountPause = 10 * time.Millisecond
	maxCountPause = 500 * time.Millisecond
)

// unsettled is an upper estimate of a subscriber's unsettled copies: the latest count plus the copies made since.
//
// A copy is parked if it has failed or is postponed, or if it follows another event of its aggregate in an ordered
// subscriber's line. Parked copies have a larger limit of their own, so that they delay only their own aggregates. Held
// copies behind a failed event count against no limit.
type unsettled struct {
	counted bool  // false if the copies must be counted (again)
	failed  bool  // the latest attempt to count failed
	copies  int   // number of unsettled copies that are not parked
	bytes   int64 // payload bytes of the copies that are not parked
	parked  int   // number of parked copies

	floor     int64         // the consumer's copies below this seq are settled or have a tracked_status
	pause     time.Duration // current backoff between two counts
	nextCount time.Time
}

// hasRoom reports whether another batch stays within a consumer's bounds.
func (l *Log) hasRoom(consumer string, u *unsettled) bool {
	copies, bytes := l.Tuning.MaxUnsettled, int64(maxUnsettledBytes)
	if l.session.IsFair(consumer) {
		copies = max(copies, l.Tuning.MaxFairEvents)
		bytes = maxFairBytes
	}
	return u.copies+l.Tuning.CopyBatch <= copies && u.bytes+maxStepBytes <= bytes && !u.tooManyParked(&l.Tuning)
}

// AtBound reports whether published events wait in the log because the subscriber has too many unsettled copies.
func (l *Log) AtBound(consumer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.backlog[consumer]
	return s != nil && l.lags(s) && !l.hasRoom(consumer, &s.unsettled)
}

func (u *unsettled) tooManyParked(t *tuning.Values) bool {
	return u.parked >= t.MaxParked
}

// unsettledRows selects the unsettled rows of consumer $1. No index covers status, so the query has two parts: the
// tracked rows, and the untracked rows from seq $2 or the relay's watermark, whichever is higher. The conditions are
// row comparisons so that the planner can use only the indexes that begin with these columns.
const (
	unsettledRows = rowsWithStatuses + `, 'held'` + orUntracked
	unheldRows    = rowsWithStatuses + orUntracked
)

const rowsWithStatuses = `
select * from (
	select o.* from unnest(array['pending', 'dispatching', 'failed', 'replay', 'retry', 'republish', 'redeliver'`

const orUntracked = `]) t (status), lateral (
		select * from {{schema}}.outbox o
		where o.tracked_status = t.status and (o.consumer, o.seq) > ($1::text, 0) and o.consumer <= $1::text
		order by o.consumer, o.seq offset 0) o
	union all
	select * from (
		select * from {{schema}}.outbox o
		where (o.consumer, o.seq) >= ($1::text, (select greatest($2::bigint, relay_low) from {{schema}}.meta)) and o.consumer <= $1::text
		order by o.consumer, o.seq offset 0) o
	where o.tracked_status is null
) o where o.status in ('pending', 'dispatching', 'failed')`

// countCopies counts the unsettled copies of consumer $1, for the fields copies, bytes and parked of type unsettled. $3
// says that it is ordered. It also returns the next floor. Only this package inserts copies, so no copy can commit later
// with a seq below that floor.
const countCopies = `
select count(*) filter (where not parked), coalesce(sum(size) filter (where not parked), 0),
	count(*) filter (where parked) + case when $3::bool then ` + line.CountHeldBehindHealthy + ` else 0 end,
	coalesce(min(seq) filter (where not tracked),
		(select seq + 1 from {{schema}}.outbox where consumer >= $1::text and consumer <= $1::text order by consumer desc, seq desc limit 1), 0)
from (
	with open as materialized (
		select seq, octet_length(payload) as size, tracked_status, status, aggregate_type, aggregate_id, headers ? '` + mesh.PublishedIDHeader + `' as is_copy
		from (` + unheldRows + `) o
	)
	select seq, size, tracked_status is not null as tracked,
		status = 'failed' or $3::bool and seq <> min(seq) over (partition by aggregate_type, aggregate_id) as parked
	from open where is_copy
) o`

// count counts a subscriber's unsettled copies, and schedules the next count. The pause between counts grows while the
// subscriber has no room.
func (l *Log) count(ctx context.Context, s *subscriber) error {
	l.mu.Lock()
	u := s.unsettled
	consumer := s.Consumer
	waiting := len(l.backlog)
	l.mu.Unlock()
	began := time.Now()
	before := u.copies
	err := l.read(ctx, countCopies, []any{consumer, u.floor, l.session.IsOrdered(consumer)}, []any{&u.copies, &u.bytes, &u.parked, &u.floor}, nil)
	took := time.Since(began)

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		s.unsettled.failed = true
		s.unsettled.nextCount = time.Now().Add(maxBacklogPause)
		return fmt.Errorf("count the copies of %s: %w", consumer, err)
	}
	switch {
	case !l.hasRoom(consumer, &u):
		u.pause = min(max(2*u.pause, minCountPause), maxCountPause)
	case u.copies < l.Tuning.MaxUnsettled/2:
		u.pause /= 4
	}
	pause := max(u.pause, 2*took)
	if u.copies > l.Tuning.MaxUnsettled { // a fair subscriber's count is slow, and the others' copies wait for it
		pause = max(pause, 10*took)
	}
	if u.pause == maxCountPause && u.copies >= before {
		// The subscriber is stalled. Pause so long that counting for all stalled subscribers takes at most a tenth of
		// the time.
		pause = max(pause, 10*took*time.Duration(waiting))
	}
	u.counted = true
	u.failed = false
	u.nextCount = time.Now().Add(min(pause, 30*time.Second))
	s.unsettled = u
	return nil
}
