package mesh

import (
	"context"
	"time"
)

// prefetch is how many messages a process takes beyond what it handles at once: as many again as Concurrency, so that slow
// handlers keep nothing from other processes; of fast ones what they get through in prefetchTime, since the answer to each request
// waits on the server behind what is being published meanwhile.
type prefetch struct {
	handled int // since the last request
	asked   time.Time
	more    int // than Concurrency
}

const (
	prefetchTime = 100 * time.Millisecond
	prefetchMost = 7 // times Concurrency, more
)

// ask notes a request for messages.
func (a *prefetch) ask(concurrency int, now time.Time) {
	if took := now.Sub(a.asked); !a.asked.IsZero() && took > 0 {
		pace := float64(a.handled) * float64(prefetchTime) / float64(took)
		a.more = int(min(max(pace-float64(concurrency), 0), float64(prefetchMost*concurrency)))
	}
	a.handled, a.asked = 0, now
}

// awaitPrefetch waits until a round trip to the server is worth its while and returns the number of
// messages to ask for.
func (r *runner) awaitPrefetch(ctx context.Context) int {
	for {
		r.mu.Lock()
		room := r.prefetchLocked()
		enough := room >= r.leastPrefetchLocked()
		if enough && r.order == nil {
			r.prefetch.ask(r.sub.Concurrency, time.Now())
			room = max(r.prefetchLocked(), r.leastPrefetchLocked()) // by the pace of now: they may have become slow
		}
		r.mu.Unlock()
		if enough {
			return room
		}
		select {
		case <-r.freed:
		case <-ctx.Done():
			return 0
		}
	}
}

func (r *runner) prefetchLocked() int {
	if r.order != nil && r.order.takeover != nil {
		return 2 * r.sub.Concurrency // no handler starts, and makes room, before the missing messages are here
	}
	return 2*r.sub.Concurrency + r.prefetch.more - r.busy - len(r.waiting)
}

func (r *runner) leastPrefetchLocked() int { return (2*r.sub.Concurrency + r.prefetch.more + 3) / 4 }

func (r *runner) tellFreed() {
	select {
	case r.freed <- struct{}{}:
	default:
	}
}
