package consume

import (
	"context"
	"slices"
)

// maxCrashSuspects limits how many crash suspects may wait in one runner. Further suspects are nak'd with a delay of
// AckWait.
const maxCrashSuspects = 1024

// A waitingCrashSuspect is an event that is suspected of crashing its process and waits until no other suspect runs;
// see [crashSuspectStarts].
type waitingCrashSuspect struct {
	d    *delivery
	turn chan struct{} // closed when the suspect may run and has a slot again
}

// crashSuspects lets a runner's crash suspects run one at a time. A suspect gets its turn and its slot in one step, so
// the slots' mutex guards these fields.
type crashSuspects struct {
	slots   *slots
	running *delivery
	waiting []waitingCrashSuspect // waiting suspects hold no slot
}

// awaitTurn waits until d is the only running event that is suspected of crashing its process. Meanwhile its message is
// kept alive, and its slot serves other events. If awaitTurn reports false, the message was nak'd.
func (c *crashSuspects) awaitTurn(handlers context.Context, d *delivery) bool {
	s := c.slots
	s.mu.Lock()
	switch {
	case c.running == nil || c.running == d:
		c.running = d
		s.mu.Unlock()
		return true
	case len(c.waiting) >= maxCrashSuspects:
		s.mu.Unlock()
		d.finish(handlers, settlement{answer: nakAfter(d.sub.AckWait)})
		return false
	}
	w := waitingCrashSuspect{d, make(chan struct{})}
	c.waiting = append(c.waiting, w)
	s.busy--
	s.leaveShareLocked(d)
	s.startLocked(handlers)
	s.signalFreed()
	s.mu.Unlock()

	select {
	case <-w.turn:
		return true
	case <-handlers.Done():
	case <-d.r.stopping:
	}
	s.mu.Lock()
	if i := slices.Index(c.waiting, w); i >= 0 {
		c.waiting = slices.Delete(c.waiting, i, i+1)
		s.busy++ // take a slot, because the delivery releases one when it ends
	}
	s.mu.Unlock()
	d.finish(handlers, settlement{answer: (*message).Nak})
	return false
}

// nextLocked starts the next suspect, if none runs and a slot is free.
func (c *crashSuspects) nextLocked() {
	if len(c.waiting) == 0 || c.running != nil || !c.slots.hasSlotLocked() {
		return
	}
	w := c.waiting[0]
	c.waiting = slices.Delete(c.waiting, 0, 1)
	c.running = w.d
	c.slots.busy++
	c.slots.enterShareLocked(w.d, w.d.share.handlers)
	close(w.turn)
}

// forgetLocked lets the next suspect run if d is the running suspect.
func (c *crashSuspects) forgetLocked(d *delivery) {
	if c.running == d {
		c.running = nil
		c.nextLocked()
	}
}
