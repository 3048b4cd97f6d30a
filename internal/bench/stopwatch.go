package bench

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"jetmesh/mesh"
)

// stopwatch records when each event was committed and when its handler started.
type stopwatch struct {
	base               time.Time
	committed, entered []atomic.Int64 // nanoseconds since base; 0: not yet
	missing            atomic.Int64
}

func newStopwatch(n int) *stopwatch {
	w := &stopwatch{base: time.Now(), committed: make([]atomic.Int64, n), entered: make([]atomic.Int64, n)}
	w.missing.Store(int64(n))
	return w
}

func (w *stopwatch) handle(_ context.Context, d mesh.Delivery[[]byte]) error {
	if err := w.enter(d.AggregateID); err != nil {
		return mesh.Permanent(err)
	}
	return nil
}

// enter records that an event's handler started. It ignores redeliveries.
func (w *stopwatch) enter(aggregateID string) error {
	now := time.Since(w.base)
	_, number, _ := strings.Cut(aggregateID, "-")
	i, err := strconv.Atoi(number)
	if err != nil {
		return fmt.Errorf("not an event of this run: %w", err)
	}
	if w.entered[i].CompareAndSwap(0, int64(now)) {
		w.missing.Add(-1)
	}
	return nil
}

func (w *stopwatch) unhandled() (int, error) { return int(w.missing.Load()), nil }

// latency returns the time from commit to handler for event i, or 0 if the handler started before the commit returned.
func (w *stopwatch) latency(i int) time.Duration {
	return time.Duration(max(0, w.entered[i].Load()-w.committed[i].Load()))
}

// latencies returns the sorted latencies of the events in [from, to).
func (w *stopwatch) latencies(from, to int) []time.Duration {
	all := make([]time.Duration, 0, to-from)
	for i := from; i < to; i++ {
		all = append(all, w.latency(i))
	}
	slices.Sort(all)
	return all
}

// awaitHandled waits until the handler of event i has started.
func (w *stopwatch) awaitHandled(ctx context.Context, i int) error {
	return await(ctx, fmt.Sprintf("event %d to be handled", i), time.Millisecond, func() (int, error) {
		return int(1 - min(1, w.entered[i].Load())), nil
	})
}
