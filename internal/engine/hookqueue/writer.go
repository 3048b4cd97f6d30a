package hookqueue

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A Writer stores events in queues. An event for which a queue has no room becomes part of a
// [Gap], so that an unreachable endpoint holds up no other. It is safe for concurrent use.
type Writer struct {
	store  Store
	noting sync.Mutex // one gap is stored at a time, which then covers the events that waited

	mu        sync.Mutex
	full      map[string][]Gap // queues that take nothing until they are half empty, with the gaps stored last
	measured  time.Time
	uncounted map[origin]int // events that gaps cover and do not count yet
}

// An origin is the events of one consumer and outbox in one queue.
type origin struct{ queue, consumer, source string }

// NewWriter needs a connection of the webhook role.
func NewWriter(m *mesh.Mesh) *Writer {
	return &Writer{store: Of(m), full: map[string][]Gap{}, uncounted: map[origin]int{}}
}

const (
	measureEvery = 2 * time.Second
	gapAhead     = 2 * time.Second // a gap reaches this far beyond its event, so that not every event has to store it
)

// Write stores a copy of an event, or the gap that it leaves. The event was first published between since and until.
func (w *Writer) Write(ctx context.Context, name string, e mesh.Event, since, until time.Time) error {
	w.measure(ctx)
	g := Gap{Consumer: e.Consumer, Source: e.Source, Since: since, Until: until}
	if _, full := w.gapsOf(name); !full {
		if err := w.store.Enqueue(ctx, name, e, ""); !errors.Is(err, ErrFull) {
			return err
		}
	}
	if err := w.cover(ctx, name, g); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.uncounted[origin{name, g.Consumer, g.Source}]++
	return nil
}

// Run adds the events that found a queue full to the counts of their gaps, until ctx ends.
func (w *Writer) Run(ctx context.Context) {
	for range retry.Every(ctx, measureEvery) {
		w.mu.Lock()
		uncounted := w.uncounted
		w.uncounted = map[origin]int{}
		w.mu.Unlock()
		for o, events := range uncounted {
			if err := w.store.countInGap(ctx, o, events); err != nil { // not repeated, since it may have taken effect
				w.store.m.Logger().Debug().Err(err).Str("subscription", o.queue).Msg("cannot count the events beyond a full webhook queue")
			}
		}
	}
}

// cover stores a gap, unless one that was stored lately covers it.
func (w *Writer) cover(ctx context.Context, name string, g Gap) error {
	w.noting.Lock()
	defer w.noting.Unlock()
	stored, _ := w.gapsOf(name)
	if slices.ContainsFunc(stored, func(old Gap) bool { return old.covers(g) }) {
		return nil
	}
	g.Since, g.Until = g.Since.Add(-gapAhead/10), g.Until.Add(gapAhead) // events are routed side by side, so a slightly older one may follow
	if err := w.store.addGap(ctx, name, g, slices.ContainsFunc(stored, g.sameOrigin)); err != nil {
		return err
	}
	if len(stored) == 0 {
		w.store.m.Logger().Warn().Str("subscription", name).Msg("the queue of a webhook endpoint is full: further events are refilled from the outbox later")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.full[name] = append(slices.DeleteFunc(slices.Clone(stored), g.sameOrigin), g)
	return nil
}

func (w *Writer) gapsOf(name string) (stored []Gap, full bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	stored, full = w.full[name]
	return stored, full
}

// measure finds out, now and then, which queues are full.
func (w *Writer) measure(ctx context.Context) {
	w.mu.Lock()
	due := time.Since(w.measured) >= measureEvery
	if due {
		w.measured = time.Now()
	}
	w.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, measureEvery) // an event waits for it
	defer cancel()
	depths, err := w.store.Depths(ctx, "*")
	if err != nil {
		return // the server still enforces its limits
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.full, func(name string, _ []Gap) bool { return depths.Waiting[name] <= depths.Limit/2 })
	for name, n := range depths.Waiting {
		if _, known := w.full[name]; !known && n >= depths.Limit {
			w.full[name] = nil
		}
	}
}
