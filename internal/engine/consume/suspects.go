package consume

import (
	"context"
	"slices"
)

// maxCrashSuspects bounds the events suspected of crashing their process that wait in one runner. Further ones are
// redelivered after AckWait.
const maxCrashSuspects = 1024

// A waitingCrashSuspect is an event that may kill its process, see [crashSuspectStarts], and waits until no other
// suspect runs.
type waitingCrashSuspect struct {
	d    *delivery
	turn chan struct{} // closed when the suspect may run and has a slot again
}

// awaitTurn waits until d is the only running event that is suspected of crashing its process. Meanwhile its message is
// kept alive, and its slot serves other events. If awaitTurn reports false, the message was nak'd.
func (d *delivery) awaitTurn(handlers context.Context) bool {
	r := d.r
	r.mu.Lock()
	switch {
	case r.suspect == nil || r.suspect == d:
		r.suspect = d
		r.mu.Unlock()
		return true
	case len(r.suspects) >= maxCrashSuspects:
		r.mu.Unlock()
		d.finish(handlers, settlement{answer: nakAfter(r.sub.AckWait)})
		return false
	}
	w := waitingCrashSuspect{d, make(chan struct{})}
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
		r.stop() // stop now, or an ordered subscription could start the aggregate's next event
	}
	r.mu.Lock()
	if i := slices.Index(r.suspects, w); i >= 0 {
		r.suspects = slices.Delete(r.suspects, i, i+1)
		r.busy++ // take a slot, because the delivery releases one when it ends
	}
	r.mu.Unlock()
	d.finish(handlers, settlement{answer: message.Nak})
	return false
}

// nextSuspectLocked starts the next event suspected of crashing its process, if no such event runs and a slot is free.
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
