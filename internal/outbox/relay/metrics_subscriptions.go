package relay

import (
	"sync"
	"time"

	"jetmesh/internal/engine/meshtype"
)

// subscriptions holds the latest listing of the mesh's durables, for metrics. It outlives a session, so that a restart
// does not reset the idle times.
type subscriptions struct {
	mu   sync.Mutex
	list map[string]listedDurable // keyed by durable name
}

type listedDurable struct {
	meshtype.Durable
	lastActive time.Time // when a process last pulled or acked; initially, when the durable was first listed
}

// set stores a new listing and updates the activity times.
func (s *subscriptions) set(list []meshtype.Durable, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[string]listedDurable, len(list))
	for _, d := range list {
		before, known := s.list[d.Name]
		// A process whose handlers are all busy does not pull, but its acks still move the durable.
		if !known || d.Waiting > 0 || d.Delivered != before.Delivered || d.AckFloor != before.AckFloor || d.AckPending != before.AckPending {
			before.lastActive = now
		}
		next[d.Name] = listedDurable{d, before.lastActive}
	}
	s.list = next
}

func (s *subscriptions) all() map[string]listedDurable {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list // safe to share: method set replaces the map and never changes it
}
