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

// noteBusy finds the long runs among the deliveries.
func (r *runner) noteBusy(deliveries []*delivery, now time.Time) {
	var busy *roster.Busy
	for _, d := range deliveries {
		id, began, running := d.longRun(now)
		if !running {
			continue
		}
		if busy == nil || began.Before(busy.Since) {
			busy = &roster.Busy{Subscription: r.sub.Name, EventID: id, Since: began.UTC()}
		}
	}
	r.busy.Store(busy)
}
