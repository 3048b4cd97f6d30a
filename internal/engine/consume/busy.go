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

// noteBusy finds the oldest run among the deliveries. It counts if it is long, or follows a long one: if that has failed,
// NATS has still seen no ack.
func (r *runner) noteBusy(deliveries []*delivery, now time.Time) {
	busy := roster.Busy{Subscription: r.sub.Name}
	var running, long int
	for _, d := range deliveries {
		run, found := d.currentRun()
		if !found {
			continue
		}
		running++
		if now.Sub(run.Since) >= roster.BusyAfter {
			long++
			r.sawLongRun = now
		}
		if running == 1 || run.Since.Before(busy.Since) {
			busy.EventID, busy.Since = run.EventID, run.Since.UTC()
		}
	}
	if now.Sub(r.sawLongRun) > 2*roster.BusyAfter {
		r.busy.Store(nil)
		return
	}
	slots := r.sub.Concurrency - r.slots.shares.reserve
	busy.Full = running >= slots || r.slots.hasSurplus()
	busy.Stuck = long >= slots
	r.busy.Store(&busy)
}
