package relay

import (
	"sync"
	"time"

	"jetmesh/mesh"
)

// subscriptions are all of the mesh, as the relay listed their durables last. They
// outlive a session, so that a restart does not reset the idle times.
type subscriptions struct {
	mu   sync.Mutex
	list map[string]listed // by durable
}

type listed struct {
	mesh.Durable
	active time.Time // when a process last asked for messages, or answered some; at first the time of the first listing
}

// set takes over a listing.
func (s *subscriptions) set(list []mesh.Durable, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[string]listed, len(list))
	for _, d := range list {
		before, known := s.list[d.Name]
		// A process whose handlers are all busy does not ask for more, and moves the durable with each answer.
		if !known || d.Waiting > 0 || d.Delivered != before.Delivered || d.AckFloor != before.AckFloor || d.AckPending != before.AckPending {
			before.active = now
		}
		next[d.Name] = listed{d, before.active}
	}
	s.list = next
}

func (s *subscriptions) all() map[string]listed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list // set makes a new one
}
