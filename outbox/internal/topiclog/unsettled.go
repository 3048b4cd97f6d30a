package topiclog

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/tuning"
	"jetmesh/mesh"
)

const (
	maxUnsettledBytes = 64 << 20 // of one subscriber's copies

	minCountPause = 10 * time.Millisecond
	maxCountPause = 500 * time.Millisecond
)

// unsettled is an upper estimate of a subscriber's unsettled copies: the latest count plus the copies made since.
type unsettled struct {
	counted bool
	failed  bool // the latest count has failed
	copies  int  // without the parked ones
	bytes   int64
	parked  int

	floor     int64 // the consumer's copies below this seq are settled or tracked
	pause     time.Duration
	nextCount time.Time
}

// hasRoom reports whether another batch stays within the bounds.
func (u *unsettled) hasRoom(t *tuning.Values) bool {
	return u.copies+t.CopyBatch <= t.MaxUnsettled && u.bytes+maxStepBytes <= maxUnsettledBytes && u.parked < t.MaxParked
}

// unsettledCopies selects the copies for consumer $1 that are unsettled. No index covers status, so it reads the tracked
// rows, and the untracked ones from seq $2 or the relay's watermark on. The row comparisons admit only the indexes that
// begin with these columns.
const unsettledCopies = `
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
) o where o.status in ('pending', 'dispatching', 'failed') and o.headers ? '` + mesh.PublishedIDHeader + `'`

// countCopies also returns the next floor. Only this package inserts copies, so none commits late below it.
const countCopies = `
select count(*) filter (where not parked), coalesce(sum(size) filter (where not parked), 0), count(*) filter (where parked),
	coalesce(min(seq) filter (where not tracked),
		(select seq + 1 from {{schema}}.outbox where consumer >= $1::text and consumer <= $1::text order by consumer desc, seq desc limit 1), 0)
from (
	select seq, octet_length(payload) as size, tracked_status is not null as tracked,
		(tracked_status = 'held' or status = 'failed' and next_retry_at is null) is true as parked
	from (` + unsettledCopies + `) o
) o`

// count counts a subscriber's unsettled copies, and plans the next count. Counts become rarer while they find no room.
func (l *Log) count(ctx context.Context, s *subscriber) error {
	l.mu.Lock()
	u, consumer, waiting := s.unsettled, s.Consumer, len(l.backlog)
	l.mu.Unlock()
	began, before := time.Now(), u.copies
	err := l.read(ctx, countCopies, []any{consumer, u.floor}, []any{&u.copies, &u.bytes, &u.parked, &u.floor}, nil)
	took := time.Since(began)

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		s.unsettled.failed, s.unsettled.nextCount = true, time.Now().Add(maxBacklogPause)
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
	u.counted, u.failed, u.nextCount = true, false, time.Now().Add(min(pause, 30*time.Second))
	s.unsettled = u
	return nil
}
