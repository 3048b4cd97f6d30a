package relay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// The due times of postponed events and retries are told by the database's clock. When that is set back, they would come later by as much;
// so their times are set back with it, and forward again when the clock is. A clock that was set forward first has let them
// come early, and what follows is its return.
//
// The relay compares the clock with its own monotonic one at each renewal of the lease. It counts jumps alone, since clocks drift.
type dbClock struct {
	mu        sync.Mutex
	dbTime    time.Time // by the database
	localTime time.Time // when it said so, by this process's monotonic clock
	epoch     int64     // of the lease then: whoever had it later has looked after the clock
	offset    time.Duration
	jumpedAt  time.Time     // when the clock was right for the last time before the jump
	applied   time.Duration // by which due times were moved
}

// minClockJump is the smallest change that counts as a jump. Slow requests and ordinary clock corrections stay below it.
const minClockJump = 3 * time.Second

// observe records the database's time, with the local times of query and reply.
func (c *dbClock) observe(epoch int64, said, asked, answered time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.localTime.IsZero() || epoch != c.epoch && epoch != c.epoch+1:
		c.offset, c.applied = 0, 0
	case said.Before(c.dbTime.Add(asked.Sub(c.localTime) - minClockJump)):
		c.jumpedAt = c.localTime
		c.offset -= c.dbTime.Add(asked.Sub(c.localTime)).Sub(said)
	case said.After(c.dbTime.Add(answered.Sub(c.localTime) + minClockJump)):
		c.jumpedAt = c.localTime
		c.offset += said.Sub(c.dbTime.Add(answered.Sub(c.localTime)))
	}
	c.epoch, c.dbTime, c.localTime = epoch, said, answered
}

// pendingShift is by how much due times are to be moved, and for how long the clock may have told another time.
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

// Rows that were updated since the clock jumped have their times by the present one.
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
