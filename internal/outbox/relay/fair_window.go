package relay

import (
	"context"
	"math"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/retry"
)

// A window holds the messages of a fair consumer that its pacer has not received yet. Its size is the number of recent
// deliveries. So it lasts about windowTime, and nearly doubles at each look that finds it empty.
//
// It counts only this relay's messages. Several outboxes therefore need no coordination: their windows add up to the
// same time, and minWindow lets each grow to an equal share.
type window struct {
	undelivered []*item
	recent      float64 // deliveries, fading with windowTime
	lookedAt    time.Time

	position uint64    // the pacer's last delivered message
	movedAt  time.Time // when position last changed, or the window was empty
	routed   bool      // a router sets the pace
	resting  bool      // only short queues are served; see [routerLoad]
}

const (
	windowTime = 300 * time.Millisecond
	minWindow  = 4
	maxWindow  = 10_000
	// minHookWindow keeps small bursts from waiting, since endpoints get turns without asking for them.
	minHookWindow = 32

	quickLook = 10 * time.Millisecond // while the window runs dry
	usualLook = 100 * time.Millisecond
	slowLook  = time.Second // while nothing is delivered
)

func (w *window) fadedRecent() float64 {
	return w.recent * math.Exp(-float64(time.Since(w.lookedAt))/float64(windowTime))
}

func (w *window) size() int {
	size := min(minWindow+int(w.fadedRecent()), maxWindow)
	if w.routed {
		return min(max(size, minHookWindow), maxRouterLoad)
	}
	return size
}

func (w *window) room() int { return w.size() - len(w.undelivered) }

func (w *window) add(it *item) {
	if len(w.undelivered) == 0 {
		w.movedAt = time.Now()
	}
	w.undelivered = append(w.undelivered, it)
}

// dropUnsent frees the room of rows that were held or passed over after all. Only the reader may call it.
func (w *window) dropUnsent() {
	w.undelivered = slices.DeleteFunc(w.undelivered, func(it *item) bool { return it.row == nil })
}

// watch looks at a consumer's pacer when asked to, and then for as long as rows wait.
func (f *fairness) watch(ctx context.Context, l *lane) {
	var router routerLoad
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.watch:
		}
		asked := time.Now()
		p, _ := f.routes.pacerOf(l.consumer)
		d := f.fetch(ctx, p.durable)
		f.updateLagRoom(ctx, l, p, d)
		f.updateBound(ctx, l, p, d)

		f.mu.Lock()
		w := &l.window
		before := len(w.undelivered)
		delivered := f.removeDelivered(w, d, asked)
		w.resting = p.isRouter() && router.tooHigh(d.AckPending)
		pause := w.adapt(before, delivered, d.Delivered)
		if l.turns.size > 0 {
			l.watch.Send()
		}
		if l.turns.size > 0 && w.room() > 0 {
			f.wake.signal()
		}
		f.mu.Unlock()
		retry.Sleep(ctx, pause)
	}
}

// fetch returns a zero durable if NATS does not answer.
func (f *fairness) fetch(ctx context.Context, name string) meshtype.Durable {
	if name == "" {
		return meshtype.Durable{}
	}
	ctx, cancel := context.WithTimeout(ctx, slowLook)
	defer cancel()
	d, _, err := engine.Of(f.m).Registry.Durable(ctx, name)
	if err != nil {
		f.log.Debug().Err(err).Str("durable", name).Msg("cannot read the durable of a fair consumer")
	}
	return d
}

// adapt resizes the window after a look, and returns the pause before the next. before is the number of messages that
// the window had, and position the stream sequence that the pacer has reached.
func (w *window) adapt(before, delivered int, position uint64) (pause time.Duration) {
	w.recent = w.fadedRecent() + float64(delivered)
	w.lookedAt = time.Now()
	if position > w.position {
		w.position = position
		w.movedAt = w.lookedAt
	}
	still := time.Since(w.movedAt)
	justFilled := delivered == 0 && still < usualLook/2
	if 2*len(w.undelivered) < before || justFilled && before > 0 {
		return quickLook
	}
	return min(max(still/10, usualLook), slowLook)
}

// removeDelivered removes the messages that no longer wait for a durable, and counts those that it has received.
// d is zero if NATS has not answered. Outcomes then free the window.
func (f *fairness) removeDelivered(w *window, d meshtype.Durable, asked time.Time) (delivered int) {
	p := f.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	w.undelivered = slices.DeleteFunc(w.undelivered, func(it *item) bool {
		switch row := it.row; {
		case row == nil: // the reader is about to send it
			return false
		case row.settled, row.streamSeq != 0 && row.streamSeq <= d.Delivered:
			delivered++
			return true
		case row.streamSeq == 0:
			return p.byID[row.id] != row
		default: // the message may have been erased
			return d.Name != "" && d.Pending == 0 && row.publishedAt.Before(asked)
		}
	})
	return delivered
}
