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

// offer hands the lease over if another process has announced a handler for the event. It marks the runner as outdated,
// which makes the runner stop and release the lease.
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

// mayTake reports whether this process may take a released lease at once. If the previous holder asked for a handler n
// that this process lacks, the process must wait until the lease has expired.
func (s *leaseHandover) mayTake(n *ledger.RequiredHandler) bool {
	if n == nil {
		return true
	}
	_, handles := s.r.sub.Handler(&event.Event{Consumer: n.Consumer, Type: n.Type})
	return handles
}

// noteUnclaimedOffer must be called before this process takes the lease. If the lease was offered for a handler that
// this process lacks, no process with that handler has claimed it. The time is then recorded, so that offer ignores
// older announcements of the handler.
func (s *leaseHandover) noteUnclaimedOffer(before *ledger.LeaseDocument) {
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
