package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/bench/peers/orders"
)

const drainTimeout = 2 * time.Minute // for the effects of a stage, after its last commit

// A load commits events in stages, each at a fixed rate, and times their effects.
type load struct {
	commit   func(context.Context, order) error
	orders   orders.Samples
	arrivals arrivals
	seed     uint64
	writers  int
	reports  int           // that finish an event: one for each subscriber, or one at a workflow's end
	maxP99   time.Duration // of a stage that holds
	written  int           // events of all finished stages
	current  atomic.Pointer[stage]
}

// A stage is a schedule of events at one rate.
type stage struct {
	first     int // the number of its first event
	began     time.Time
	times     []time.Duration // of each event, since began
	latencies []atomic.Int64  // nanoseconds; 0 until the last effect is committed
	effects   []atomic.Int32  // of each event
	finished  atomic.Int64    // events with all their effects
}

// An outcome sums up a stage.
type outcome struct {
	rate, events int
	took         time.Duration
	p50, p99     time.Duration
	held         bool
}

func (s *stage) due(i int) time.Time {
	return s.began.Add(s.times[i])
}

// committed records effects. checkEffects finds those that are too many.
func (l *load) committed(numbers []int) {
	s, now := l.current.Load(), time.Now()
	for _, number := range numbers {
		i := number - s.first
		if i < 0 {
			continue
		}
		effects := int(s.effects[i].Add(1))
		if effects == l.reports {
			s.latencies[i].Store(max(int64(now.Sub(s.due(i))), 1))
			s.finished.Add(1)
		}
	}
}

// run runs a stage and waits for its effects. With giveUp, it stops writing once the stage can no longer hold.
func (l *load) run(ctx context.Context, rate int, length time.Duration, giveUp bool) (outcome, error) {
	planned := int(float64(rate) * length.Seconds())
	s := &stage{first: l.written, latencies: make([]atomic.Int64, planned), effects: make([]atomic.Int32, planned)}
	s.times = l.arrivals(planned, length, l.seed<<32+uint64(s.first))
	s.began = time.Now()
	l.current.Store(s)
	var next atomic.Int64
	var lost atomic.Bool
	group, writing := errgroup.WithContext(ctx)
	for range l.writers {
		group.Go(func() error {
			for !lost.Load() {
				i := int(next.Add(1)) - 1
				if i >= planned {
					break
				}
				time.Sleep(time.Until(s.due(i)))
				if err := l.commit(writing, l.orders.Numbered(s.first+i)); err != nil {
					return fmt.Errorf("commit an event: %w", err)
				}
			}
			return nil
		})
	}
	if giveUp {
		group.Go(func() error {
			lost.Store(s.tooManyLate(writing, l.maxP99))
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return outcome{}, err
	}
	events := min(int(next.Load()), planned)
	l.written += events
	if err := s.await(ctx, events); err != nil {
		return outcome{}, err
	}
	took, sorted := time.Since(s.began), make([]time.Duration, events)
	for i := range sorted {
		sorted[i] = time.Duration(s.latencies[i].Load())
	}
	slices.Sort(sorted)
	p50, p99 := sorted[(events-1)/2], sorted[(events*99+99)/100-1]
	return outcome{rate, events, took, p50, p99, events == planned && p99 < l.maxP99}, nil
}

// tooManyLate follows the schedule, and returns true as soon as over 1 % of all planned events have missed maxP99.
func (s *stage) tooManyLate(ctx context.Context, maxP99 time.Duration) bool {
	late := 0
	for i := range s.latencies {
		if wait := time.Until(s.due(i).Add(maxP99)); wait > 0 {
			time.Sleep(wait + maxP99) // oversleep, so as to wake rarely
		}
		if ctx.Err() != nil {
			return false
		}
		if latency := time.Duration(s.latencies[i].Load()); latency == 0 || latency >= maxP99 {
			late++
		}
		if late > len(s.latencies)/100 {
			return true
		}
	}
	return false
}

// await waits until that many events have had their effect.
func (s *stage) await(ctx context.Context, events int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, drainTimeout, fmt.Errorf("not done within %s", drainTimeout))
	defer cancel()
	for int(s.finished.Load()) < events {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: %d of %d events have had their effect", context.Cause(ctx), s.finished.Load(), events)
		}
	}
	return nil
}
