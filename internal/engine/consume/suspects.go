package consume

import (
	"context"
	"slices"
)

// maxSuspects bounds the suspects that wait in one runner. Further ones return after AckWait.
const maxSuspects = 1024

// A waitingSuspect is an event that may kill its process, see [crashSuspect], and waits until no other suspect runs.
type waitingSuspect struct {
	d    *delivery
	turn chan struct{} // closed when the suspect may run and has a slot again
}

// awaitTurn waits until d is the only suspect that runs. Meanwhile its message is kept alive, and its slot serves other events.
// If awaitTurn reports false, the message was handed back.
func (d *delivery) awaitTurn(handlers context.Context) bool {
	r := d.r
	r.mu.Lock()
	switch {
	case r.suspect == nil || r.suspect == d:
		r.suspect = d
		r.mu.Unlock()
		return true
	case len(r.suspects) >= maxSuspects:
		r.mu.Unlock()
		d.finish(handlers, settlement{answer: nakAfter(r.sub.AckWait)})
		return false
	}
	w := waitingSuspect{d, make(chan struct{})}
	r.suspects = append(r.suspects, w)
	r.busy--
	r.startLocked(handlers)
	r.signalFreed()
	r.mu.Unlock()

	select {
	case <-w.turn:
		return true
	case <-handlers.Done():
	case <-r.stopping:
		r.stop() // stop now, or an ordered subscription could start the event's follower
	}
	r.mu.Lock()
	if i := slices.Index(r.suspects, w); i >= 0 {
		r.suspects = slices.Delete(r.suspects, i, i+1)
		r.busy++ // the delivery's end releases a slot
	}
	r.mu.Unlock()
	d.finish(handlers, settlement{answer: message.Nak})
	return false
}

// nextSuspectLocked starts the first waiting suspect, if none runs and a slot is free.
func (r *runner) nextSuspectLocked() {
	if len(r.suspects) == 0 || r.suspect != nil || !r.hasSlotLocked() {
		return
	}
	w := r.suspects[0]
	r.suspects = slices.Delete(r.suspects, 0, 1)
	r.suspect = w.d
	r.busy++
	close(w.turn)
}
