package consume

import (
	"context"
	"maps"
	"time"
)

// With FairBy, a process shares its slots among tenants, so that one tenant's hanging calls do not stop the others:
//
//  1. A free slot goes to the tenant with the fewest running calls, in turn.
//  2. An eighth of the capacity is kept for tenants that run nothing.
//  3. Failing tenants share half of the capacity.
//
// Rules 2 and 3 apply only while [slots.sharesLocked]. No rule interrupts a call.

const (
	slowCall = time.Second
	// A tenant is failing after so many slow calls in a row have failed, until a call succeeds.
	failingAfter = 2
	// tenantMemory is how long a runner remembers that a tenant is failing.
	tenantMemory = 15 * time.Minute
)

// slotShares is what the rules need besides the tenants. The slots' mutex guards it.
type slotShares struct {
	capacity, reserve int

	failing int // slots of failing tenants
	// unstarted counts the slots of surplus messages that wait for their record, a permit, a connection or
	// a batch. They have a bound of their own, since the next message that is pulled must wait behind them.
	unstarted int
}

// A slotShare says how a delivery counts in [slotShares] and for its tenant. The slots' mutex guards the flags.
type slotShare struct {
	tenant              *tenant
	handlers            context.Context
	inSlot, isUnstarted bool
}

func newSlotShares(sub *Subscription) slotShares {
	shares := slotShares{capacity: sub.capacity()}
	if sub.FairBy != "" && sub.Batches == nil && shares.capacity >= 4 {
		shares.reserve = max(shares.capacity/8, 1)
	}
	return shares
}

// capacity is how many deliveries can be in their handlers at once.
func (s *Subscription) capacity() int {
	n := s.Concurrency
	if s.Limit.Concurrency > 0 {
		n = min(n, s.Limit.Concurrency)
	}
	pools := map[any]int{}
	for _, db := range s.Databases {
		pool, connections := capacity(db)
		if connections == 0 {
			return n
		}
		pools[pool] = connections
	}
	if len(pools) == 1 && len(s.Databases) == len(s.Routes) && s.Batches == nil {
		for _, connections := range pools {
			n = min(n, connections)
		}
	}
	return n
}

func (h *slotShares) half() int { return max(h.capacity/2, 1) }

func (t *tenant) isFailing() bool { return t.slowFailures >= failingAfter }
func (t *tenant) isSlow() bool    { return t.hasSlowCall || t.isFailing() }

// sharesLocked reports whether a slot may stay idle while a delivery waits. Batches mix tenants.
func (s *slots) sharesLocked() bool { return s.r.sub.FairBy != "" && s.r.sub.Batches == nil }

// queueLocked lets a delivery wait for a slot.
func (s *slots) queueLocked(d *delivery, name string) {
	t := s.waiting.tenant(name)
	d.share.tenant = t
	s.waiting.change(t, func() {
		if t.surplus {
			t.insertInStreamOrder(d)
		} else {
			t.waiting = append(t.waiting, d)
		}
	})
	s.checkSurplusLocked(t)
	if s.waiting.surplus == s.surplus.size+1 && !s.needsMoreRoomLocked() {
		trySend(s.surplus.blocked, struct{}{}) // the next review would be up to a second later
	}
}

// nextTenantLocked returns the index in the turn of the tenant that gets the next free slot, or -1.
func (s *slots) nextTenantLocked() int {
	next := -1
	for i, t := range s.waiting.turn {
		hasFewer := next < 0 || t.running() < s.waiting.turn[next].running()
		if !hasFewer || !s.admitsLocked(t) || t.surplus && s.shares.unstarted >= s.fairAheadLocked() {
			continue
		}
		next = i
		if t.running() == 0 {
			break
		}
	}
	return next
}

// admitsLocked applies rules 2 and 3.
func (s *slots) admitsLocked(t *tenant) bool {
	if !s.sharesLocked() || s.surplus.overflows {
		return true
	}
	limit := s.shares.capacity
	if t.running() > 0 {
		limit -= s.shares.reserve
	}
	// Abandoned handlers may never return, so their tenant still gets one slot in which it can recover.
	isPastShare := t.isFailing() && (s.shares.failing >= s.shares.half() || t.abandoned > 0 && t.slots > 0)
	return s.busy < limit && !isPastShare
}

// takeNextLocked takes the next delivery of the tenant that [slots.nextTenantLocked] has chosen.
func (s *slots) takeNextLocked(i int) *delivery {
	unstarted := s.waiting.turn[i].surplus
	d := s.waiting.take(i)
	d.share.isUnstarted = unstarted
	return d
}

// enterShareLocked counts a delivery that has got a slot.
func (s *slots) enterShareLocked(d *delivery, handlers context.Context) {
	d.share.inSlot = true
	d.share.handlers = handlers
	s.countShareLocked(d, 1)
}

// leaveShareLocked stops counting a delivery, if it is counted.
func (s *slots) leaveShareLocked(d *delivery) {
	if d.share.inSlot {
		s.countShareLocked(d, -1)
		d.share.inSlot = false
		d.share.isUnstarted = false
	}
}

func (s *slots) countShareLocked(d *delivery, sign int) {
	t := d.share.tenant
	t.slots += sign
	if t.isFailing() {
		s.shares.failing += sign
	}
	if d.share.isUnstarted {
		s.shares.unstarted += sign
	}
}

// noteResult records how a call has ended, before its slot goes to the next delivery.
func (s *slots) noteResult(d *delivery, failed bool) {
	if s.r.sub.FairBy == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := d.share.tenant
	if !failed && !t.isSlow() && s.waiting.surplus > 0 {
		s.surplus.helpedAt = time.Now()
	}
	if t.isFailing() {
		s.shares.failing -= t.slots
	}
	switch {
	case failed && time.Since(d.startedAt) >= slowCall:
		t.slowFailures++
		t.failedAt = time.Now()
	case !failed || !t.isFailing():
		t.slowFailures = 0
	}
	if t.isFailing() {
		s.shares.failing += t.slots
	}
	if wasFailing := t.failing.Swap(t.isFailing()); wasFailing != t.isFailing() {
		if wasFailing {
			t.slowness.reset() // it has recovered
		}
		s.r.sub.reviewShares()
	}
	s.checkSurplusLocked(t)
}

// reviewTenants runs about once a second. It finds the tenants with slow calls, and forgets the idle ones.
func (s *slots) reviewTenants(handlers context.Context, deliveries []*delivery, now time.Time) {
	if s.r.sub.FairBy == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.waiting.byName, func(_ string, t *tenant) bool {
		t.hasSlowCall = t.abandoned > 0
		return len(t.waiting)+t.running() == 0 && !t.slowness.lasts() && (t.slowFailures == 0 || now.Sub(t.failedAt) > tenantMemory)
	})
	for _, d := range deliveries {
		if limit := d.deadline.Load(); d.share.inSlot && limit != 0 && now.Sub(d.runBegan(limit)) >= slowCall {
			d.share.tenant.hasSlowCall = true
		}
	}
	for _, t := range s.waiting.turn {
		s.checkSurplusLocked(t)
		s.endSurplusLocked(t)
	}
	s.resizeSurplusLocked(s.needsMoreRoomLocked())
	s.startLocked(handlers)
	if s.hasRoomLocked() {
		s.signalFreed()
	}
}
