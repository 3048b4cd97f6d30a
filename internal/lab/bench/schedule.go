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

// transactionsPerSecond is about how many a schedule makes at most. Above it several events share one, since what is
// measured is the mesh, not how often this disk can be synced.
const transactionsPerSecond = 200

// A schedule says when each transaction is due, whatever became of those before. It begins with a warm-up, and the rest
// is divided into parts.
type schedule struct {
	rate  int // events per second
	batch int // events of a transaction
	warm  time.Duration
	part  time.Duration
	parts int
}

func newSchedule(rate int, warm, part time.Duration, parts int) schedule {
	batch := (rate + transactionsPerSecond - 1) / transactionsPerSecond
	return schedule{rate: rate, batch: batch, warm: warm, part: part, parts: parts}
}

// allAtOnce is a schedule of at least n events that are due as soon as it begins, within a moment.
func allAtOnce(n int) schedule {
	return schedule{rate: int(time.Second), batch: 30, part: time.Duration(n), parts: 1}
}

// due is the time of a transaction, counted from the schedule's begin.
func (s schedule) due(i int) time.Duration {
	return time.Duration(i) * time.Duration(s.batch) * time.Second / time.Duration(s.rate)
}

// from is the first transaction that is due at a time or later.
func (s schedule) from(at time.Duration) int {
	per := time.Duration(s.batch) * time.Second
	return int((at*time.Duration(s.rate) + per - 1) / per)
}

// start is when a part begins; that of the part after the last is the schedule's end.
func (s schedule) start(part int) time.Duration { return s.warm + time.Duration(part)*s.part }

// events are the numbers of a part's events: from one to before another. Number 0 is not of the schedule.
func (s schedule) events(part int) (from, to int) {
	return 1 + s.batch*s.from(s.start(part)), 1 + s.batch*s.from(s.start(part+1))
}

// total is the number of events, that of number 0 included.
func (s schedule) total() int { return 1 + s.batch*s.from(s.start(s.parts)) }

// writeScheduled writes all events. A transaction that is due begins at once, unless all connections are busy:
// late is the longest that one was behind, and no later one waits for that.
func (b *bench) writeScheduled(ctx context.Context, w *stopwatch, s schedule, began time.Time) (late time.Duration, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var next, latest atomic.Int64
	errs := make([]error, insertConnections)
	var wg sync.WaitGroup
	end := s.from(s.start(s.parts))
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
		_, err := b.Schema.WriteMany(ctx, tx, events)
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
