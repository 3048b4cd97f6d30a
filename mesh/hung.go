package mesh

import (
	"cmp"
	"time"

	"jetmesh/internal/jsx/roster"
)

// hungLook is how often a process checks whether it has hung handlers to tell operators of.
const hungLook = time.Second

// noteHung lists or unlists a handler that has ignored its Timeout.
func (r *runner) noteHung(d *delivery, hung bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if hung {
		r.hung[d] = struct{}{}
	} else {
		delete(r.hung, d)
	}
}

// hungHandlers describes the handlers that have ignored their Timeout and still run, by subscription.
func (pool *Pool) hungHandlers() (list []roster.Hung) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, r := range pool.runners {
		r.mu.Lock()
		var oldest *delivery
		for d := range r.hung {
			if oldest = cmp.Or(oldest, d); d.startedAt.Before(oldest.startedAt) {
				oldest = d
			}
		}
		if oldest != nil {
			list = append(list, roster.Hung{
				Subscription: r.sub.Name, Handlers: len(r.hung), Limit: r.sub.Limit.Concurrency, EventID: oldest.event.ID, Since: oldest.startedAt.UTC(),
			})
		}
		r.mu.Unlock()
	}
	return list
}
