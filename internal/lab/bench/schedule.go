package bench

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// transactionsPerSecond limits a schedule's commit rate. At higher event rates, events share transactions, so that the
// benchmark measures the mesh and not the disk's sync rate.
const transactionsPerSecond = 200

// A schedule says when each transaction is due, regardless of how long earlier transactions take. It has a warm-up,
// followed by parts of equal length.
type schedule struct {
	rate   int // events per second
	batch  int // events per transaction
	warmUp time.Duration
	part   time.Duration
	parts  int
}

func newSchedule(rate int, warm, part time.Duration, parts int) schedule {
	batch := (rate + transactionsPerSecond - 1) / transactionsPerSecond
	return schedule{rate: rate, batch: batch, warmUp: warm, part: part, parts: parts}
}

// allAtOnce returns a schedule of at least n events that are all due almost immediately.
func allAtOnce(n int) schedule {
	return schedule{rate: int(time.Second), batch: 30, part: time.Duration(n), parts: 1}
}

// due returns when transaction i is due, relative to the start of the schedule.
func (s schedule) due(i int) time.Duration {
	return time.Duration(i) * time.Duration(s.batch) * time.Second / time.Duration(s.rate)
}

// firstDueAt returns the first transaction that is due at or after the given time.
func (s schedule) firstDueAt(at time.Duration) int {
	per := time.Duration(s.batch) * time.Second
	return int((at*time.Duration(s.rate) + per - 1) / per)
}

// start returns when a part begins. start(s.parts) is the end of the schedule.
func (s schedule) start(part int) time.Duration { return s.warmUp + time.Duration(part)*s.part }

// events returns the event numbers [from, to) of a part. Event 0 is a probe and belongs to no part.
func (s schedule) events(part int) (from, to int) {
	return 1 + s.batch*s.firstDueAt(s.start(part)), 1 + s.batch*s.firstDueAt(s.start(part+1))
}

// total returns the number of events, including event 0.
func (s schedule) total() int { return 1 + s.batch*s.firstDueAt(s.start(s.parts)) }

// writeScheduled starts each transaction when it is due, or as soon as a connection is free. A late transaction does
// not shift the schedule. It returns the longest delay.
func (b *bench) writeScheduled(ctx context.Context, w *stopwatch, s schedule, began time.Time) (late time.Duration, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var next, latest atomic.Int64
	errs := make([]error, insertConnections)
	var wg sync.WaitGroup
	end := s.firstDueAt(s.start(s.parts))
	for worker := range errs {
		wg.Go(func() {
			for i := int(next.Add(1) - 1); i < end; i = int(next.Add(1) - 1) {
				err := retry.Sleep(ctx, time.Until(began.Add(s.due(i))))
				if err == nil {
					behind := int64(time.Since(began) - s.due(i))
					for old := latest.Load(); behind > old && !latest.CompareAndSwap(old, behind); old = latest.Load() {
					}
					err = b.writeTogether(ctx, w, 1+i*s.batch, s.batch)
				}
				if err != nil {
					errs[worker] = err
					cancel()
					return
				}
			}
		})
	}
	wg.Wait()
	return time.Duration(latest.Load()), errors.Join(errs...)
}

// writeTogether commits n events in one transaction.
func (b *bench) writeTogether(ctx context.Context, w *stopwatch, from, n int) error {
	events := make([]mesh.Event, n)
	for i := range events {
		events[i] = b.event("scheduled", from+i)
	}
	err := pgx.BeginFunc(ctx, b.service.pool, func(tx pgx.Tx) error {
		if b.publishes {
			_, err := b.writer().Publish(ctx, tx, events...)
			return err
		}
		_, err := b.writer().Write(ctx, tx, events...)
		return err
	})
	if err != nil {
		return err
	}
	at := int64(time.Since(w.base))
	for i := range events {
		w.committed[from+i].Store(at)
	}
	return nil
}
