package topiclog

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

const (
	maxUnsettledBytes = 64 << 20 // limit on the payload bytes of one subscriber's unsettled copies, except parked ones
	maxFairBytes      = 1 << 30  // the same for a fair subscriber
	// maxFollowerBytes limits unsettled.followerBytes. Those copies take up space in the events stream, which all
	// consumers share.
	maxFollowerBytes = 512 << 20

	minCountPause = 10 * time.Millisecond
	maxCountPause = 500 * time.Millisecond
)

// unsettled is an upper estimate of a subscriber's unsettled copies: the latest count plus the copies made since.
//
// A copy is parked if it has failed or is postponed, or if it waits behind such an event of its aggregate. A copy that
// waits behind another is called a follower. Parked copies have a larger limit of their own, so that they delay only
// their own aggregates.
type unsettled struct {
	counted       bool  // false if the copies must be counted (again)
	failed        bool  // the latest attempt to count failed
	copies        int   // number of unsettled copies that are not parked
	bytes         int64 // payload bytes of the copies that are not parked
	parked        int   // number of parked copies
	followerBytes int64 // payload bytes of the followers in the stream; held followers wait only in the table
	inProcess     bool  // the copies wait in an ordered owner's process; see [Log.countInProcessAsParked]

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
	return u.parked >= t.MaxParked || u.followerBytes >= maxFollowerBytes
}

// unsettledRows selects the unsettled rows of consumer $1. No index covers status, so the query has two parts: the
// tracked rows, and the untracked rows from seq $2 or the relay's watermark, whichever is higher. The conditions are
// row comparisons so that the planner can use only the indexes that begin with these columns.
const unsettledRows = `
select * from (
	select o.* from unnest(array['pending', 'dispatching', 'failed', 'replay', 'retry', 'republish', 'redeliver', 'held']) t (status), lateral (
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

// countCopies counts the unsettled copies of consumer $1, for the fields copies, bytes, parked and followerBytes of
// type unsettled. It also returns the next floor. Only this package inserts copies, so no copy can commit later with a
// seq below that floor. If the consumer is fair ($3), a follower that waits for its tenant's turn is not parked.
const countCopies = `
select count(*) filter (where not parked), coalesce(sum(size) filter (where not parked), 0), count(*) filter (where parked),
	coalesce(sum(size) filter (where parked and not at_rest), 0),
	coalesce(min(seq) filter (where not tracked),
		(select seq + 1 from {{schema}}.outbox where consumer >= $1::text and consumer <= $1::text order by consumer desc, seq desc limit 1), 0)
from (
	with open as materialized (
		select seq, octet_length(payload) as size, tracked_status, status, aggregate_type, aggregate_id, headers ? '` + mesh.PublishedIDHeader + `' as is_copy
		from (` + unsettledRows + `) o
	)
	select seq, size, tracked_status is not null as tracked, (tracked_status = 'held' or status = 'failed') is true as at_rest,
		(tracked_status = 'held' or not ($3::bool and status = 'pending')
			and (aggregate_type, aggregate_id) in (select aggregate_type, aggregate_id from open where status = 'failed')) is true as parked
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
	err := l.read(ctx, countCopies, []any{consumer, u.floor, l.session.IsFair(consumer)}, []any{&u.copies, &u.bytes, &u.parked, &u.followerBytes, &u.floor}, nil)
	if err == nil && !l.hasRoom(consumer, &u) && (u.inProcess || u.pause == maxCountPause) {
		l.countInProcessAsParked(ctx, consumer, &u)
	}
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

// countInProcessAsParked reclassifies all copies in u as parked if the consumer's owner is ordered, has received all of
// them, and is asking for more messages. An ordered owner keeps postponed events and their followers in its process, so
// their rows do not show that they are parked.
func (l *Log) countInProcessAsParked(ctx context.Context, consumer string, u *unsettled) {
	owner, _, err := meshaccess.Engine(l.Mesh).Registry.Owner(ctx, consumer) // after an error, the next count asks again
	u.inProcess = err == nil && owner.Ordered && owner.Pending == 0 && owner.Waiting > 0 && owner.AckPending >= u.copies
	if u.inProcess {
		u.parked += u.copies
		u.followerBytes += u.bytes
		u.copies = 0
		u.bytes = 0
	}
}
