package consume

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/natsx/roster"
)

// hungCheckInterval is how often a process checks for hung handlers to report.
const hungCheckInterval = time.Second

// hungHandlers lists the handlers of a runner that have ignored their Timeout and still run, with or without a slot.
type hungHandlers struct {
	mu      sync.Mutex
	running map[*delivery]roster.Run
}

func (h *hungHandlers) add(d *delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running == nil {
		h.running = map[*delivery]roster.Run{}
	}
	run := d.runSince(d.runBegan(d.deadline.Load())) // now, because settling may change the attempt
	run.PastTimeout = true
	h.running[d] = run
}

func (h *hungHandlers) remove(d *delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.running, d)
}

// has reports whether a run that matches hangs on this event. A commit that hangs is the database's fault.
func (h *hungHandlers) has(eventID string, matches func(*delivery) bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for d := range h.running {
		if d.event.ID == eventID && !d.committing.Load() && matches(d) {
			return true
		}
	}
	return false
}

// hasAlone reports whether a handler hangs on this event and no other.
func (h *hungHandlers) hasAlone(eventID string) bool {
	return h.has(eventID, func(d *delivery) bool { return d.seat == nil || d.seat.Alone() })
}

func (h *hungHandlers) runs() []roster.Run {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.running))
}

// describe returns the number of hung handlers and the event of the oldest one. found is false if no handler is hung.
func (h *hungHandlers) describe(s *Subscription) (_ roster.Hung, found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var oldest *delivery
	for d := range h.running {
		oldest = cmp.Or(oldest, d)
		if d.startedAt.Before(oldest.startedAt) {
			oldest = d
		}
	}
	if oldest == nil {
		return roster.Hung{}, false
	}
	return roster.Hung{Subscription: s.Name, Handlers: len(h.running), Limit: s.Limit.Concurrency, EventID: oldest.event.ID, Since: oldest.startedAt.UTC()}, true
}

// hungHandlers describes the hung handlers of each subscription that has any.
func (pool *Pool) hungHandlers() (list []roster.Hung) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, r := range pool.runners {
		if hung, found := r.hung.describe(r.sub); found {
			list = append(list, hung)
		}
	}
	return list
}
