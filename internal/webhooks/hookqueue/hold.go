package hookqueue

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// This file keeps the order of a queue that has been full.
//
// The writer adds each later event to the gap that holds them, and does so before the router acks the event. The refill
// reads that gap, enqueues its rows, and deletes it by compare-and-set. So either the refill sees that an event has
// joined, and goes on, or the writer sees that the gap is gone, and enqueues the event. Neither waits for the other.

// A holdRequest adds to a gap all the events that came during the previous request.
type holdRequest struct {
	gap   Gap
	open  bool // open a gap if there is none
	begun bool

	done chan struct{}
	held bool
	err  error
}

// hold adds an event's period to the gap that holds a queue's events. Without such a gap, it opens one or returns false.
func (w *Writer) hold(ctx context.Context, name string, g Gap, open bool) (held bool, err error) {
	key := overflowKey{name, g.Consumer, g.Source}
	g.Holds = true
	g.Events = 1
	w.mu.Lock()
	if w.unheld[key] && !open {
		w.mu.Unlock()
		return false, nil
	}
	previous := w.holding[key]
	if previous != nil && !previous.begun {
		previous.gap.join(g)
		previous.open = previous.open || open
		w.mu.Unlock()
		<-previous.done
		return previous.held, previous.err
	}
	r := &holdRequest{gap: g, open: open, done: make(chan struct{})}
	defer close(r.done)
	w.holding[key] = r
	if previous != nil {
		w.mu.Unlock()
		<-previous.done
		w.mu.Lock()
	}
	r.begun = true
	w.mu.Unlock()

	r.held, r.err = w.store.hold(ctx, name, r.gap, r.open)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unheld[key] = !r.held && r.err == nil
	if w.holding[key] == r {
		delete(w.holding, key)
	}
	return r.held, r.err
}

func (s Store) hold(ctx context.Context, name string, g Gap, open bool) (held bool, err error) {
	var found bool
	_, err = kv.Change(ctx, s.floors, floors.QueueGaps.Key(name), func(gaps *[]Gap, _ bool) bool {
		found = false
		for i, old := range slices.Backward(*gaps) {
			found = old.Holds && old.sameOrigin(g)
			if found {
				(*gaps)[i].join(g)
				return true
			}
		}
		*gaps = append(*gaps, g)
		return open
	})
	if open && !found && err == nil {
		s.logFull(name)
	}
	return found || open, err
}

// join adds the events of o. If they are earlier, the refill begins again.
func (g *Gap) join(o Gap) {
	if o.Since.Before(g.Since) {
		g.Since = o.Since
		g.Start, g.After = 0, 0
	}
	if o.Until.After(g.Until) {
		g.Until = o.Until
	}
	g.Events += o.Events
}

// routingSpread is how much older than its predecessor an event may be without making a refill begin again.
const routingSpread = 2 * time.Second

// advanceHold is [Store.AdvanceGap] for a gap that holds events. It returns nothing if the gap is closed.
func advanceHold(stored, g Gap, refilled int, done bool) []Gap {
	if done && stored.Events == g.Events && stored.Until.Equal(g.Until) {
		return nil
	}
	if since := g.Until.Add(-routingSpread); done && since.After(stored.Since) {
		stored.Since = since
	}
	stored.After = max(stored.After, g.After)
	stored.Refusals = max(stored.Refusals, g.Refusals)
	stored.Events = max(stored.Events-refilled, 0)
	return []Gap{stored}
}
