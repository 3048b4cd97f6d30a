package consume

import (
	"context"
	"slices"
	"sync"
	"time"
)

// idleSlotKeepTime is how long a process keeps a slot that no delivery waits for, in case the next message is about to
// arrive.
const idleSlotKeepTime = 5 * time.Millisecond

// secondOfferAfter is how long a process without permits keeps an event that it has just put back and got again. NATS
// may prefer its request at each first offer, but makes the second to another process.
const secondOfferAfter = 500 * time.Millisecond

// A permit lets one handler start under a [meshtype.Limit].
type permit struct {
	since   time.Time // when the delivery's message arrived
	granted chan struct{}
	start   time.Time // the reserved start time of the handler, by the server's clock
	used    bool      // the permit's handler has started
	late    bool      // the handler missed its start time; see [limiter.suspendRate]
}

// permits hands out the concurrency slots and start times that a [limiter] has reserved to the runner's deliveries. For
// a short period, called the process's turn, a slot passes from one handler to the next without a request to NATS.
type permits struct {
	wake   chan struct{} // tells the limiter that the demand has changed
	linger *time.Timer   // signals wake after idleSlotKeepTime

	mu      sync.Mutex
	waiting []*permit // permits not yet granted, oldest first
	running int       // permits granted and not released
	slots   int       // slots in use or spare; the shared state counts at least as many
	turn    time.Time // until this time the process may reuse its slots without asking NATS
	served  time.Time // when the last permit was granted
	gaveUp  time.Time // when a delivery last waited for AckWait in vain
	freed   time.Time // when the last permit was released
	unused  time.Time // the latest reserved start that no handler used
	late    int       // permits whose handler missed its start time; see [limiter.suspendRate]
}

// acquire waits for a permit. It returns nil if ctx ends, the runner stops, or the event should go to another process.
func (l *limiter) acquire(ctx context.Context, since time.Time) *permit {
	p := &permit{since: since, granted: make(chan struct{})}
	l.mu.Lock()
	place := len(l.waiting)
	for place > 0 && l.waiting[place-1].since.After(since) {
		place--
	}
	l.waiting = slices.Insert(l.waiting, place, p)
	l.reuseLocked()
	if len(l.waiting) == 1 { // Only the first waiter wakes the limiter, which then keeps polling.
		trySend(l.wake, struct{}{})
	}
	l.mu.Unlock()

	if l.await(ctx, p) {
		return p
	}
	l.mu.Lock()
	i := slices.Index(l.waiting, p)
	if i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	l.mu.Unlock()
	if i < 0 {
		l.release(p)
	}
	return nil
}

// await waits until p is granted. It gives up if the process gets no permit for AckWait, because a process far from
// NATS may lose every compare-and-set.
func (l *limiter) await(ctx context.Context, p *permit) bool {
	l.mu.Lock()
	patience := l.r.sub.AckWait
	if time.Since(l.gaveUp) < secondOfferAfter {
		patience = secondOfferAfter
	}
	l.mu.Unlock()
	for starved := false; !starved; patience = l.r.sub.AckWait {
		select {
		case <-p.granted:
			return true
		case <-ctx.Done():
			return false
		case <-l.r.stopping:
			return false
		case <-time.After(patience):
		}
		l.mu.Lock()
		starved = l.r.order == nil && time.Since(l.served) > l.r.sub.AckWait
		if starved && patience == l.r.sub.AckWait {
			l.gaveUp = time.Now()
		}
		l.mu.Unlock()
	}
	return false
}

// release frees a permit's slot. If the handler never started, it also marks the reserved start time for a refund.
func (l *limiter) release(p *permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = l.running - 1
	l.freed = time.Now()
	if !p.used && p.start.After(l.unused) {
		l.unused = p.start
	}
	if !p.used && p.late {
		l.late--
		trySend(l.wake, struct{}{})
	}
	l.reuseLocked()
	switch {
	case !l.inTurnLocked():
		trySend(l.wake, struct{}{})
	case l.running < l.slots:
		l.linger.Reset(idleSlotKeepTime)
	}
}

func (l *limiter) inTurnLocked() bool { return time.Now().Before(l.turn) && l.r.bus.Conn.IsConnected() }

// reuseLocked gives spare slots to waiting deliveries.
func (l *limiter) reuseLocked() {
	for len(l.waiting) > 0 && l.running < l.slots && l.inTurnLocked() {
		l.grantLocked(time.Time{})
	}
}

func (l *limiter) grantLocked(start time.Time) {
	p := popFront(&l.waiting)
	p.start = start
	l.running++
	l.served = time.Now()
	close(p.granted)
}

// suspendRate stops reserving handler starts while a permit's handler waits for a database connection. Otherwise the
// waiting handlers would all start at once and exceed the rate.
func (l *limiter) suspendRate(p *permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.late = true
	l.late++
}

// use records that a permit's handler starts. After a late start the rate resumes one interval later.
func (l *limiter) use(p *permit) {
	p.used = true
	if !p.late {
		return
	}
	time.AfterFunc(startInterval(l.r.sub.Limit), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.late--
		trySend(l.wake, struct{}{})
	})
}

// demand returns this process's entry for the shared state, and the unused start time to refund. It first gives up the
// spare slots if the process's turn is over or they have been idle for idleSlotKeepTime.
func (l *limiter) demand() (me limitParticipant, unused time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.inTurnLocked() || time.Since(l.freed) >= idleSlotKeepTime {
		l.slots = l.running
	}
	me = limitParticipant{ID: l.id, Running: l.slots, Waiting: len(l.waiting)}
	if limit := l.r.sub.Limit.Concurrency; limit > 0 {
		me.Waiting = min(me.Waiting, limit) // cap the count: a stable value saves writes of the shared state
	}
	if l.late > 0 && l.r.sub.Limit.Rate > 0 {
		me.Waiting = 0
	}
	unused = l.unused
	l.unused = time.Time{}
	return me, unused
}
