package consume

import (
	"sync"
	"time"

	"jetmesh/internal/engine/ledger"
	"jetmesh/mesh/event"
)

// A leaseHandover passes the lease of an ordered subscription to another process, when only that process has a handler
// for an event.
type leaseHandover struct {
	r *runner

	mu    sync.Mutex
	needs *ledger.RequiredHandler
}

// offer ends the runner if another process has announced a handler for the event.
func (s *leaseHandover) offer(e *event.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.r.pool.handlers
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.needs == nil && h.announced(s.r.sub.Name, e, h.unclaimed[s.r.sub.Name]) {
		s.r.log.Info().Str("consumer", e.Consumer).Str("type", e.Type).Msg("handing the ordered subscription over to a process that handles this event type")
		s.needs = &ledger.RequiredHandler{Consumer: e.Consumer, Type: e.Type}
		_ = s.r.outdate()
	}
}

func (s *leaseHandover) offered() *ledger.RequiredHandler {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.needs
}

// mayTake reports whether this process may take a released lease at once. Otherwise it waits until the lease has run out.
func (s *leaseHandover) mayTake(n *ledger.RequiredHandler) bool {
	if n == nil {
		return true
	}
	_, handles := s.r.sub.Handler(&event.Event{Consumer: n.Consumer, Type: n.Type})
	return handles
}

// taking is called before this process takes the lease. If the lease was offered for an event type and no process with
// a handler took it, taking records the time.
func (s *leaseHandover) taking(before *ledger.LeaseDocument) {
	if before != nil && !s.mayTake(before.Needs) {
		h := &s.r.pool.handlers
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.unclaimed == nil {
			h.unclaimed = map[string]time.Time{}
		}
		h.unclaimed[s.r.sub.Name] = s.r.bus.Now()
	}
}
