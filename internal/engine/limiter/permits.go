package limiter

import (
	"context"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/retry"
)

// idleSlotKeepTime is how long a process keeps a slot that no delivery waits for, in case the next message is about to
// arrive.
const idleSlotKeepTime = 5 * time.Millisecond

// secondOfferAfter replaces AckWait as the wait for a permit just after this process has given an event up. NATS may
// offer that event to the same process first, and to another one only after a second nak.
const secondOfferAfter = 500 * time.Millisecond

// A Permit lets one handler start under a [mesh.Limit].
type Permit struct {
	since   time.Time // when the delivery's message arrived
	granted chan struct{}
	start   time.Time   // the reserved start time of the handler, by the server's clock
	used    bool        // the permit's handler has started
	late    bool        // the handler missed its start time; see [Limiter.SuspendRate]
	resume  *time.Timer // resumes the rate after a late start
}

// permits hands out the concurrency slots and start times that a [Limiter] has reserved to this process's deliveries. For
// a short period, called the process's turn, a slot passes from one handler to the next without a request to NATS.
type permits struct {
	wake   retry.Signal // tells the limiter that the demand has changed
	linger *time.Timer  // signals wake after idleSlotKeepTime

	mu      sync.Mutex
	waiting []*Permit // permits not yet granted, oldest first
	running int       // permits granted and not released
	slots   int       // slots in use or spare; the shared state counts at least as many
	turn    time.Time // until this time the process may reuse its slots without asking NATS
	served  time.Time // when the last permit was granted
	gaveUp  time.Time // when a delivery last waited for AckWait in vain
	freed   time.Time // when the last permit was released
	unused  time.Time // the latest reserved start that no handler used
	late    int       // permits whose handler missed its start time; see [Limiter.SuspendRate]
}

// Acquire waits for a permit. since is when the message arrived, and older messages go first. It returns nil if ctx ends,
// stopping is closed, or the event should go to another process.
func (l *Limiter) Acquire(ctx context.Context, stopping <-chan struct{}, since time.Time) *Permit {
	p := &Permit{since: since, granted: make(chan struct{})}
	l.mu.Lock()
	place := len(l.waiting)
	for place > 0 && l.waiting[place-1].since.After(since) {
		place--
	}
	l.waiting = slices.Insert(l.waiting, place, p)
	l.reuseLocked()
	if len(l.waiting) == 1 { // Only the first waiter wakes the limiter, which then keeps polling.
		l.wake.Send()
	}
	l.mu.Unlock()

	if l.await(ctx, stopping, p) {
		return p
	}
	l.mu.Lock()
	i := slices.Index(l.waiting, p)
	if i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	l.mu.Unlock()
	if i < 0 {
		l.Release(p)
	}
	return nil
}

// await waits until p is granted. It gives up if the process gets no permit for AckWait, because a process far from
// NATS may lose every compare-and-set.
func (l *Limiter) await(ctx context.Context, stopping <-chan struct{}, p *Permit) bool {
	l.mu.Lock()
	patience := l.cfg.AckWait
	if time.Since(l.gaveUp) < secondOfferAfter {
		patience = secondOfferAfter
	}
	l.mu.Unlock()
	for starved := false; !starved; patience = l.cfg.AckWait {
		select {
		case <-p.granted:
			return true
		case <-ctx.Done():
			return false
		case <-stopping:
			return false
		case <-time.After(patience):
		}
		l.mu.Lock()
		starved = time.Since(l.served) > l.cfg.AckWait
		if starved && patience == l.cfg.AckWait {
			l.gaveUp = time.Now()
		}
		l.mu.Unlock()
	}
	return false
}

// Release frees a permit's slot. If the handler never started, it also marks the reserved start time for a refund.
func (l *Limiter) Release(p *Permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = l.running - 1
	l.freed = time.Now()
	if !p.used && p.start.After(l.unused) {
		l.unused = p.start
	}
	if !p.used && p.late {
		l.late--
		l.wake.Send()
	}
	l.reuseLocked()
	switch {
	case !l.inTurnLocked():
		l.wake.Send()
	case l.running < l.slots:
		l.linger.Reset(idleSlotKeepTime)
	}
}

func (l *Limiter) inTurnLocked() bool {
	return time.Now().Before(l.turn) && l.cfg.Bus.Conn.IsConnected()
}

// reuseLocked gives spare slots to waiting deliveries.
func (l *Limiter) reuseLocked() {
	for len(l.waiting) > 0 && l.running < l.slots && l.inTurnLocked() {
		l.grantLocked(time.Time{})
	}
}

func (l *Limiter) grantLocked(start time.Time) {
	p := l.waiting[0]
	l.waiting[0] = nil
	l.waiting = l.waiting[1:]
	p.start = start
	l.running++
	l.served = time.Now()
	close(p.granted)
}

// SuspendRate stops reserving handler starts while a permit's handler waits for a database connection. Otherwise the
// waiting handlers would all start at once and exceed the rate.
func (l *Limiter) SuspendRate(p *Permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.late = true
	l.late++
}

// Use records that a permit's handler starts. After a late start the rate resumes one interval later.
func (l *Limiter) Use(p *Permit) {
	p.used = true
	if !p.late {
		return
	}
	p.resume = time.AfterFunc(startInterval(l.cfg.Limit), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.late--
		l.wake.Send()
	})
}

// Refund undoes [Limiter.Use] for a handler that was not called after all.
func (l *Limiter) Refund(p *Permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.used = false
	p.late = p.resume != nil && p.resume.Stop() // then Release resumes the rate
	p.resume = nil
}

// demand returns this process's entry for the shared state, and the unused start time to refund. It first gives up the
// spare slots if the process's turn is over or they have been idle for idleSlotKeepTime.
func (l *Limiter) demand() (me participant, unused time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.inTurnLocked() || time.Since(l.freed) >= idleSlotKeepTime {
		l.slots = l.running
	}
	me = participant{ID: l.id, Running: l.slots, Waiting: len(l.waiting)}
	if limit := l.cfg.Limit.Concurrency; limit > 0 {
		me.Waiting = min(me.Waiting, limit) // cap the count: a stable value saves writes of the shared state
	}
	if l.late > 0 && l.cfg.Limit.Rate > 0 {
		me.Waiting = 0
	}
	unused = l.unused
	l.unused = time.Time{}
	return me, unused
}

// Waiting counts the deliveries that wait for a permit.
func (l *Limiter) Waiting() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting)
}
