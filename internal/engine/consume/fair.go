package consume

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/registry"
)

// The relay serves tenants in turn, and a message that has left it can no longer be overtaken in the stream or in the wait
// for a permit, a connection or a batch. So a fair process holds few messages whose handlers have not started.

const minFairAhead = 2

// bindFairBy gives the durable the code's FairBy. The process that started last decides. So a process that binds again
// only restores the setting of a durable that was created anew without one.
func (r *runner) bindFairBy(ctx context.Context, durable *jetstream.ConsumerInfo) error {
	have := registry.FairBy(durable.Config)
	created, again := r.pool.boundDurables.Load(r.sub.Name)
	decided := again && (have != "" || durable.Created.Equal(created.(time.Time)))
	if have != r.sub.FairBy && !decided {
		if err := r.registry.ChangeFairBy(ctx, durable.Config, r.sub.FairBy); err != nil {
			return err
		}
	}
	r.pool.boundDurables.Store(r.sub.Name, durable.Created)
	return nil
}

// leastAhead is how many unstarted messages a fair process may always hold: enough to fill a batch for each handler.
func (s *Subscription) leastAhead() int {
	if s.Batches == nil {
		return minFairAhead
	}
	return max(s.Batches.Size*len(s.Batches.Routes), minFairAhead)
}

// usualRequest is the size of the largest pull request that may stay open for long. A fair process that has asked for more
// after quick events would take that many of a later flood.
func (s *Subscription) usualRequest() int {
	if s.FairBy == "" {
		return s.nearWindow()
	}
	return min(s.nearWindow(), max(s.leastAhead(), 2*s.Concurrency))
}

// fairRoomLocked returns how many messages a fair process may pull: as many as it has started lately, less those that
// have not started. It returns 0 until a request is worth its cost.
func (s *slots) fairRoomLocked() int {
	least := s.r.sub.leastAhead()
	ahead := s.fairAheadLocked()
	unstarted := s.prefetchedLocked() + s.busy + s.storing + s.abandoned - s.started - s.askingNATS - s.shares.unstarted
	if unstarted >= max(least, ahead*3/4) {
		return 0
	}
	return ahead - unstarted
}

func (s *slots) fairAheadLocked() int { return max(int(s.prefetch.recent), s.r.sub.leastAhead()) }

func (s *slots) addAskingNATS(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.askingNATS += n
	if s.hasRoomLocked() {
		s.signalFreed()
	}
}
