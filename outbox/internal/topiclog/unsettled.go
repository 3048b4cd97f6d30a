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
	maxUnsettledBytes = 64 << 20 // of one subscriber's copies
	// maxFollowerBytes bounds the parked copies that wait in the stream, which all consumers share.
	maxFollowerBytes = 512 << 20

	minCountPause = 10 * time.Millisecond
	maxCountPause = 500 * time.Millisecond
)

// unsettled is an upper estimate of a subscriber's unsettled copies: the latest count plus the copies made since.
type unsettled struct {
	counted       bool
	failed        bool // the latest count has failed
	copies        int  // without the parked ones
	bytes         int64
	parked        int   // those that have failed or are postponed, and those that wait behind such an event
	followerBytes int64 // of the latter, unless they are held in their rows
	inProcess     bool  // see [Log.parkInProcess]

	floor     int64 // the consumer's copies below this seq are settled or tracked
	pause     time.Duration
	nextCount time.Time
}

// hasRoom reports whether another batch stays within the bounds.
func (u *unsettled) hasRoom(t *tuning.Values) bool {
	return u.copies+t.CopyBatch <= t.MaxUnsettled && u.bytes+maxStepBytes <= maxUnsettledBytes && !u.parkedTooMuch(t)
}

func (u *unsettled) parkedTooMuch(t *tuning.Values) bool {
	return u.parked >= t.MaxParked || u.followerBytes >= maxFollowerBytes
}

// unsettledRows selects the rows of consumer $1 that are unsettled. No index covers status, so it reads the tracked
// rows, and the untracked ones from seq $2 or the relay's watermark on. The row comparisons admit only the indexes that
// begin with these columns.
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

// countCopies also returns the next floor. Only this package inserts copies, so none commits late below it.
//
// Copies that wait on purpose have a larger bound of their own, so that they hold up only their aggregates.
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
		(tracked_status = 'held' or (aggregate_type, aggregate_id) in (select aggregate_type, aggregate_id from open where status = 'failed')) is true as parked
	from open where is_copy
) o`

// count counts a subscriber's unsettled copies, and plans the next count. Counts become rarer while they find no room.
func (l *Log) count(ctx context.Context, s *subscriber) error {
	l.mu.Lock()
	u, consumer, waiting := s.unsettled, s.Consumer, len(l.backlog)
	l.mu.Unlock()
	began, before := time.Now(), u.copies
	err := l.read(ctx, countCopies, []any{consumer, u.floor}, []any{&u.copies, &u.bytes, &u.parked, &u.followerBytes, &u.floor}, nil)
	if err == nil && !u.hasRoom(&l.Tuning) && (u.inProcess || u.pause == maxCountPause) {
		l.parkInProcess(ctx, consumer, &u)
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
	case !u.hasRoom(&l.Tuning):
		u.pause = min(max(2*u.pause, minCountPause), maxCountPause)
	case u.copies < l.Tuning.MaxUnsettled/2:
		u.pause /= 4
	}
	pause := max(u.pause, 2*took)
	if u.pause == maxCountPause && u.copies >= before { // all stalled subscribers together take a tenth of the time
		pause = max(pause, 10*took*time.Duration(waiting))
	}
	u.counted = true
	u.failed = false
	u.nextCount = time.Now().Add(min(pause, 30*time.Second))
	s.unsettled = u
	return nil
}

// parkInProcess counts the copies as parked if an ordered owner has taken them all, and asks for more. It keeps postponed
// events and their followers in its process, so their rows do not show that they wait on purpose.
func (l *Log) parkInProcess(ctx context.Context, consumer string, u *unsettled) {
	owner, _, err := meshaccess.Engine(l.Mesh).Registry.Owner(ctx, consumer) // after an error, the next count asks again
	u.inProcess = err == nil && owner.Ordered && owner.Pending == 0 && owner.Waiting > 0 && owner.AckPending >= u.copies
	if u.inProcess {
		u.parked = u.parked + u.copies
		u.followerBytes = u.followerBytes + u.bytes
		u.copies = 0
		u.bytes = 0
	}
}
