package relay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// A dbClock detects jumps of the database's clock. Retries and postponed events are due by that clock, so setting it
// back would delay them. The relay therefore shifts their due times back by the same amount, and forward again if the
// clock returns. A jump forward shifts nothing, and neither does the jump back that corrects it.
//
// The relay compares the database's clock with its own monotonic clock at each lease renewal. It counts only jumps, not
// drift.
type dbClock struct {
	mu        sync.Mutex
	dbTime    time.Time // the database's time at the latest observation
	localTime time.Time // this process's monotonic time at that observation
	// epoch is the lease epoch at the latest observation. If another relay has held the lease since, that relay has
	// already handled any jump.
	epoch    int64
	offset   time.Duration // sum of the jumps; negative if the clock was set back
	jumpedAt time.Time     // local time of the last observation before the latest jump
	applied  time.Duration // total shift already applied to due times

	exactDB, exactLocal time.Time // dbTime and localTime of the latest query that took less than minClockOffset
}

// minClockJump is the smallest change that counts as a jump. Slow requests and ordinary clock corrections stay below
// it.
const minClockJump = 3 * time.Second

// observe records the database's time, with the local times of query and reply.
func (c *dbClock) observe(epoch int64, dbTime, sentAt, repliedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.localTime.IsZero() || epoch != c.epoch && epoch != c.epoch+1:
		c.offset, c.applied = 0, 0
	case dbTime.Before(c.dbTime.Add(sentAt.Sub(c.localTime) - minClockJump)):
		c.jumpedAt = c.localTime
		c.offset -= c.dbTime.Add(sentAt.Sub(c.localTime)).Sub(dbTime)
	case dbTime.After(c.dbTime.Add(repliedAt.Sub(c.localTime) + minClockJump)):
		c.jumpedAt = c.localTime
		c.offset += dbTime.Sub(c.dbTime.Add(repliedAt.Sub(c.localTime)))
	}
	c.epoch = epoch
	c.dbTime = dbTime
	c.localTime = repliedAt
	if repliedAt.Sub(sentAt) < minClockOffset {
		c.exactDB = dbTime
		c.exactLocal = repliedAt
	}
}

// minClockOffset is the smallest difference between two clocks that is corrected.
const minClockOffset = time.Second

// behind returns how far the database's clock is behind another clock, whose current time is now. It returns 0 if the
// difference is unknown or less than minClockOffset.
func (c *dbClock) behind(now time.Time) time.Duration {
	if by := c.exactlyBehind(now); by.Abs() >= minClockOffset {
		return by
	}
	return 0
}

// exactlyBehind is like behind, for a difference of any size.
func (c *dbClock) exactlyBehind(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.exactDB.IsZero() {
		return 0
	}
	return now.Sub(c.exactDB) - time.Since(c.exactLocal)
}

// pendingShift returns the shift still to apply to due times, and the time since the clock jumped.
func (c *dbClock) pendingShift() (by, since time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(c.offset, 0) - c.applied, time.Since(c.jumpedAt)
}

func (c *dbClock) recordShift(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applied += by
}

// shiftDueTimes shifts due times by $1 seconds. It skips rows updated in the last $2 seconds, which already use the new
// clock.
const shiftDueTimes = `
with late as materialized (
	select seq from {{schema}}.outbox where tracked_status in ('failed', 'retry', 'republish', 'redeliver') and next_retry_at is not null
		and updated_at not between now() - $2::float8 * interval '1 s' and now()
	for update skip locked
),
failures as (
	update {{schema}}.failure f set next_retry_at = f.next_retry_at + $1::float8 * interval '1 s' where f.seq in (select seq from late)
),
moved as (
	update {{schema}}.outbox o set next_retry_at = o.next_retry_at + $1::float8 * interval '1 s' where o.seq in (select seq from late) returning 1
)
select count(*) from moved`

// correctClockJump moves due times when the database's clock was set back.
func (s *settler) correctClockJump(ctx context.Context) error {
	by, since := s.clock.pendingShift()
	if by == 0 {
		return nil
	}
	var events int64
	batch := s.lease.fenced(time.Second)
	batch.Queue(s.cfg.Schema.SQL(shiftDueTimes), by.Seconds(), since.Seconds()).QueryRow(func(row pgx.Row) error { return row.Scan(&events) })
	if err := s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("move due times with the clock: %w", err)
	}
	s.clock.recordShift(by)
	s.log.Warn().Dur("by", by).Int64("events", events).Msg("the Postgres clock jumped: due times of retries and postponed events were adjusted")
	s.wake.signal()
	return nil
}
