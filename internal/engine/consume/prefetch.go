package consume

import (
	"context"
	"math"
	"slices"
	"time"
)

// prefetch decides how many messages a runner takes beyond those that it handles. Slow handlers get as many again as Concurrency,
// so they keep nothing from other processes. Fast handlers get what they have just handled in prefetchTime, or in prefetchTrips
// round trips if those take longer. The runner's mutex guards it.
type prefetch struct {
	asked           time.Time // the last request
	received, bytes int       // since then
	resized         time.Time
	handled         int // since then

	waits  [4]time.Duration // from each of the last requests to its first message; the shortest counts as the round trip
	recent float64          // messages handled lately: each fades with its age
	more   int              // messages to take beyond twice Concurrency
}

const (
	prefetchTime  = 100 * time.Millisecond
	prefetchTrips = 4
	longestTrip   = 250 * time.Millisecond // a longer wait was one for events

	// The bound of more is prefetchNear times Concurrency. For a distant server it is one message for each prefetchStep of the
	// round trip, within prefetchBytes of memory.
	prefetchNear  = 7
	prefetchStep  = time.Microsecond
	prefetchBytes = 16 << 20

	// surplusWait is how long the messages that were taken only because of the distance may wait for a slot.
	surplusWait = 5 * time.Second
)

// nearWindow is the most messages that a runner takes from a server next to it.
func (s *Subscription) nearWindow() int { return (2 + prefetchNear) * s.Concurrency }

// arrived notes a message that takes size bytes of memory.
func (p *prefetch) arrived(size int, now time.Time) {
	if p.received == 0 {
		copy(p.waits[1:], p.waits[:])
		p.waits[0] = min(now.Sub(p.asked), longestTrip)
	}
	p.received++
	p.bytes += size
}

// ask notes a request for messages.
func (p *prefetch) ask(now time.Time) { p.asked, p.received, p.bytes = now, 0, 0 }

// resize follows the handlers' pace and the server's distance.
func (p *prefetch) resize(sub *Subscription, now time.Time) {
	trip := slices.Min(p.waits[:])
	// A count and no rate: slow handlers that end in the same instant would look fast.
	age := float64(max(now.Sub(p.resized), 1)) / float64(max(prefetchTime, prefetchTrips*trip))
	faded := -math.Expm1(-age)
	p.recent = p.recent*(1-faded) + float64(p.handled)*faded/age

	most, memory := prefetchNear*sub.Concurrency, prefetchBytes
	if sub.Ordered {
		memory = longLane
	}
	if p.received > 0 {
		most = max(most, min(int(trip/prefetchStep), memory/(p.bytes/p.received)))
	}
	p.more = min(max(int(p.recent)-sub.Concurrency, 0), most)
	p.resized, p.handled = now, 0
}

// awaitPrefetch waits until there is enough room for a request, and returns the number of messages to ask for.
func (r *runner) awaitPrefetch(ctx context.Context) int {
	if r.order != nil {
		r.order.awaitFastLane(ctx)
	}
	for {
		r.mu.Lock()
		now := time.Now()
		if r.hasRoomLocked() {
			r.prefetch.resize(r.sub, now) // the handlers may have become slow
		}
		room, enough := r.roomLocked(), r.hasRoomLocked()
		if enough {
			r.prefetch.ask(now)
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

func (r *runner) windowLocked() int { return 2*r.sub.Concurrency + r.prefetch.more }

func (r *runner) roomLocked() int {
	if r.order != nil && r.order.takeover != nil {
		return r.windowLocked() // no handler starts, and makes room, before the missing messages are here
	}
	if r.gate.paused.Load() {
		return r.windowLocked() // an open request brings nothing, but notices the resume, or the loss of the durable
	}
	return r.windowLocked() - r.busy - r.storing - len(r.waiting)
}

func (r *runner) hasRoomLocked() bool {
	return 4*r.roomLocked() >= r.windowLocked() && r.mayPullLocked()
}

func (r *runner) tellFreed() {
	trySend(r.freed, struct{}{})
}
