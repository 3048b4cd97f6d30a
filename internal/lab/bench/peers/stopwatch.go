package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// stopwatch notes when numbered events set out and when they arrive.
type stopwatch struct {
	started time.Time
	setOut  []time.Duration // since started; of an event that is timed
	arrived []atomic.Int64  // nanoseconds since started; 0: not yet
	count   atomic.Int64    // of those that have arrived
}

func newStopwatch(events int) *stopwatch {
	return &stopwatch{started: time.Now(), setOut: make([]time.Duration, events), arrived: make([]atomic.Int64, events)}
}

// arrive is called as often as an event is delivered; the first time counts.
func (w *stopwatch) arrive(i int) {
	if w.arrived[i].CompareAndSwap(0, int64(time.Since(w.started))) {
		w.count.Add(1)
	}
}

// await waits until so many events have arrived.
func (w *stopwatch) await(ctx context.Context, events int) error {
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for {
		count := int(w.count.Load())
		if count >= events {
			return nil
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: %d of %d events have arrived", context.Cause(ctx), count, events)
		}
	}
}

// last is when the last of the first events arrived.
func (w *stopwatch) last(events int) time.Duration {
	var last int64
	for i := range events {
		last = max(last, w.arrived[i].Load())
	}
	return time.Duration(last)
}

// latencies are those of the events from one on, in order of size.
func (w *stopwatch) latencies(from int) []time.Duration {
	var all []time.Duration
	for i := from; i < len(w.arrived); i++ {
		all = append(all, max(time.Duration(w.arrived[i].Load())-w.setOut[i], 0)) // some arrive before the writer hears of its commit
	}
	slices.Sort(all)
	return all
}
