package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// stopwatch records when each event is committed and when it arrives.
type stopwatch struct {
	started   time.Time
	committed []time.Duration // since started; set only for latency events
	arrived   []atomic.Int64  // nanoseconds since started; 0: not yet
	count     atomic.Int64    // events that have arrived
}

func newStopwatch(events int) *stopwatch {
	return &stopwatch{started: time.Now(), committed: make([]time.Duration, events), arrived: make([]atomic.Int64, events)}
}

// arrive records the arrival of event i. It ignores redeliveries.
func (w *stopwatch) arrive(i int) {
	if w.arrived[i].CompareAndSwap(0, int64(time.Since(w.started))) {
		w.count.Add(1)
	}
}

// await waits until the given number of events has arrived.
func (w *stopwatch) await(ctx context.Context, events int) error {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for {
		count := int(w.count.Load())
		if count >= events {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: %d of %d events have arrived", context.Cause(ctx), count, events)
		}
	}
}

// last returns the latest arrival time among the events numbered [0, events).
func (w *stopwatch) last(events int) time.Duration {
	var last int64
	for i := range events {
		last = max(last, w.arrived[i].Load())
	}
	return time.Duration(last)
}

// latencies returns the sorted latencies of all events numbered from or higher.
func (w *stopwatch) latencies(from int) []time.Duration {
	var all []time.Duration
	for i := from; i < len(w.arrived); i++ {
		all = append(all, max(time.Duration(w.arrived[i].Load())-w.committed[i], 0)) // an event can arrive before its commit returns
	}
	slices.Sort(all)
	return all
}
