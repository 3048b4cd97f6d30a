package consume

import (
	"time"

	"jetmesh/internal/natsx/roster"
)

// busyHandlers describes the long runs of each subscription that has any. In NATS they look like a stall.
func (pool *Pool) busyHandlers() (list []roster.Busy) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, r := range pool.runners {
		if busy := r.busy.Load(); busy != nil {
			list = append(list, *busy)
		}
	}
	return list
}

// hangFactor is how many times the mean a long run must take to count as hanging.
const hangFactor = 10

// noteBusy counts the runs among the deliveries, and finds the oldest. It counts if it is long, or follows a long one: if that has failed,
// NATS has still seen no ack.
func (r *runner) noteBusy(deliveries []*delivery, now time.Time) {
	busy := roster.Busy{Subscription: r.sub.Name}
	running, hangsAfter := 0, max(roster.BusyAfter, hangFactor*r.load.meanRunTime())
	for _, d := range deliveries {
		run, found := d.currentRun()
		if !found {
			continue
		}
		running++
		if now.Sub(run.Since) >= roster.BusyAfter {
			r.sawLongRun = now
		}
		if now.Sub(run.Since) >= hangsAfter {
			busy.Hanging++
		}
		if running == 1 || run.Since.Before(busy.Since) {
			busy.EventID, busy.Since = run.EventID, run.Since.UTC()
			busy.AwaitsNote = d.awaitsNote.Load()
		}
	}
	calls := running
	if r.gatherer != nil { // the events of a batch share a call
		calls = min(r.gatherer.Running(), running)
		busy.Hanging = busy.Hanging * calls / max(running, 1)
	}
	r.load.sample(now, calls)
	if now.Sub(r.sawLongRun) > 2*roster.BusyAfter {
		r.busy.Store(nil)
		return
	}
	busy.Full = calls >= r.usableSlots() || r.slots.hasSurplus()
	r.busy.Store(&busy)
}
