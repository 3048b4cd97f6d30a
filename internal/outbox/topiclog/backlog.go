package topiclog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/retry"
)

const (
	maxCounts       = 8 // most subscribers whose unsettled copies are counted in one step
	maxBacklogPause = time.Second
)

// backlogLoop serves the subscribers that lag or have no room. It returns each to the live loop once it has caught up
// and has room.
func (l *Log) backlogLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if worked, pause := l.backlogStep(ctx); !worked {
			l.wakeBacklog.Wait(ctx, pause)
		}
	}
}

// backlogStep counts the unsettled copies of some subscribers, and copies one batch of events. If there was nothing to
// do, worked is false and pause says how long to wait.
func (l *Log) backlogStep(ctx context.Context) (worked bool, pause time.Duration) {
	if l.logFailure(ctx, "load", l.ensureLoaded(ctx)) {
		return false, maxBacklogPause
	}
	l.steps.RLock()
	defer l.steps.RUnlock()
	toCount, toCopy, pause := l.planBacklog()
	for _, s := range toCount {
		l.logFailure(ctx, "count", l.count(ctx, s))
	}
	if len(toCopy) > 0 {
		l.logFailure(ctx, "copy", l.copyBatch(ctx, toCopy))
	}
	return len(toCount)+len(toCopy) > 0, pause
}

// planBacklog chooses the subscribers to count and to copy for, preferring those that have waited longest. It also
// moves subscribers that have caught up back to the live loop.
func (l *Log) planBacklog() (toCount, toCopy []*subscriber, pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	pause = maxBacklogPause
	due := func(at time.Time) bool {
		pause = min(pause, at.Sub(now))
		return !at.After(now)
	}
	for consumer, s := range l.backlog {
		lags := l.lags(s)
		if !lags {
			s.stoppedAt = time.Time{}
			s.failures = 0
			s.batch = 0
		} else if s.stoppedAt.IsZero() {
			s.stoppedAt = now
		}
		switch {
		case len(s.places) == 0:
			delete(l.backlog, consumer)
		case !s.unsettled.counted || !l.fitsBatch(s):
			if due(s.unsettled.nextCount) {
				toCount = append(toCount, s)
			}
		case !l.hasRoom(consumer, &s.unsettled) && !s.unsettled.nextCount.After(now): // copies may get parked during a request
			toCount = append(toCount, s)
		case !l.mayCopy(s):
		case !lags:
			delete(l.backlog, consumer)
		case due(s.nextAttempt):
			toCopy = append(toCopy, s)
		}
	}
	slices.SortFunc(toCount, func(a, b *subscriber) int { return a.unsettled.nextCount.Compare(b.unsettled.nextCount) })
	slices.SortFunc(toCopy, func(a, b *subscriber) int { return a.servedAt.Compare(b.servedAt) })
	// A subscriber whose copying failed recently gets a transaction of its own, so that it cannot make the others fail.
	if len(toCopy) > 0 && toCopy[0].batch > 0 {
		toCopy = toCopy[:1]
	} else {
		toCopy = slices.DeleteFunc(toCopy, func(s *subscriber) bool { return s.batch > 0 })
	}
	return toCount[:min(len(toCount), maxCounts)], toCopy[:min(len(toCopy), maxConsumers)], pause
}

var copyBacklog = copyStatements(`select unnest($1::text[]) as consumer`)

// copyBatch copies the next events for subscribers that lag. After a failure, each of them is retried in its own
// transaction with a batch of one event, and the batch doubles with each success. So if one event cannot be copied, all
// events before it still are.
func (l *Log) copyBatch(ctx context.Context, list []*subscriber) error {
	var consumers []string
	limit, lockTimeout := l.Tuning.CopyBatch, copyLockTimeout
	l.mu.Lock()
	for _, s := range list {
		consumers = append(consumers, s.Consumer)
		if s.batch > 0 {
			limit = s.batch
			lockTimeout = copyLockTimeout / 10
		}
	}
	l.mu.Unlock()

	var moves []move
	err := l.commitCopies(ctx, func(check bool) *pgx.Batch {
		moves = nil
		batch := l.begin(lockTimeout, backlogLock)
		l.queueCopy(batch, copyBacklog[check], consumers, limit, &moves)
		return batch
	})

	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.applyMoves(moves)
		l.session.Arrived(0)
	}
	for _, s := range list {
		s.servedAt = time.Now()
		if err == nil && slices.ContainsFunc(moves, func(m move) bool { return m.consumer == s.Consumer }) {
			s.failures = 0
			s.batch = 2 * s.batch
			if s.batch > l.Tuning.CopyBatch {
				s.batch = 0
			}
			continue
		}
		s.failures++
		s.batch = 1
		s.nextAttempt = s.servedAt.Add(retry.Delay(s.failures, 5*time.Millisecond, maxBacklogPause))
		if err == nil {
			// Nothing was copied, so the state in memory differs from the tables. Either the reply to a commit was
			// lost, or someone edited the tables.
			s.unsettled.counted = false
			l.loaded.Store(false)
			l.registrations.stale.Store(true)
		}
	}
	if err != nil {
		return fmt.Errorf("copy published events for %.200v: %w", consumers[:min(len(consumers), 5)], err)
	}
	return nil
}
