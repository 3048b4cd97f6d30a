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
	mu     sync.Mutex
	said   time.Time // by the database
	at     time.Time // when it said so, by this process's monotonic clock
	epoch  int64     // of the lease then: whoever had it later has looked after the clock
	offset time.Duration
	jumped time.Time     // when the clock was right for the last time before the jump
	moved  time.Duration // by which due times were moved
}

// clockJump is the smallest change that counts as a jump. Slow requests and ordinary clock corrections stay below it.
const clockJump = 3 * time.Second

// tell records the database's time, with the local times of query and reply.
func (c *dbClock) tell(epoch int64, said, asked, answered time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.at.IsZero() || epoch != c.epoch && epoch != c.epoch+1:
		c.offset, c.moved = 0, 0
	case said.Before(c.said.Add(asked.Sub(c.at) - clockJump)):
		c.jumped = c.at
		c.offset -= c.said.Add(asked.Sub(c.at)).Sub(said)
	case said.After(c.said.Add(answered.Sub(c.at) + clockJump)):
		c.jumped = c.at
		c.offset += said.Sub(c.said.Add(answered.Sub(c.at)))
	}
	c.epoch, c.said, c.at = epoch, said, answered
}

// due is by how much due times are to be moved, and for how long the clock may have told another time.
func (c *dbClock) due() (by, since time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(c.offset, 0) - c.moved, time.Since(c.jumped)
}

func (c *dbClock) done(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.moved += by
}

// Rows that were updated since the clock jumped have their times by the present one.
const moveDue = `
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

// followClock moves due times when the database's clock was set back.
func (s *settler) followClock(ctx context.Context) error {
	by, since := s.clock.due()
	if by == 0 {
		return nil
	}
	var events int64
	batch := s.lease.fenced(time.Second)
	batch.Queue(s.cfg.Schema.SQL(moveDue), by.Seconds(), since.Seconds()).QueryRow(func(row pgx.Row) error { return row.Scan(&events) })
	if err := s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("move due times with the clock: %w", err)
	}
	s.clock.done(by)
	s.log.Warn().Dur("by", by).Int64("events", events).Msg("the Postgres clock jumped: due times of retries and postponed events were adjusted")
	s.wake.signal()
	return nil
}
