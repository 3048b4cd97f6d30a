package consume

import (
	"context"
	"errors"
	"time"

	"jetmesh/internal/engine/readers"
	"jetmesh/internal/retry"
)

func (s *Subscription) readersHash() string {
	if s.Build == nil {
		return ""
	}
	return s.Build.Hash
}

// storeShapesInterval is how often a process checks that NATS still has its payload shapes. The check writes only if
// they were lost.
const storeShapesInterval = 10 * time.Minute

// recordStopTimeout is how long a stopping process tries to record that its version of the shapes has stopped.
const recordStopTimeout = 500 * time.Millisecond

// storeShapes records in NATS which payload shapes a subscription's handlers read. Until ctx ends, it restores the
// record if NATS loses it. Handlers never wait for it.
func (pool *Pool) storeShapes(ctx context.Context, s *Subscription) {
	for starting, pause := true, time.Second; s.Build != nil; pause = min(2*pause, storeShapesInterval) {
		storing, cancel := context.WithTimeout(ctx, checkpointTimeout)
		err := s.Build.Store(storing, pool.registry.Checkpoints.Bucket, s.Name, starting, pool.bus.Now())
		cancel()
		if err == nil || errors.Is(err, readers.ErrNoRoom) {
			starting = false
			pause = storeShapesInterval
		}
		if err != nil && ctx.Err() == nil {
			pool.bus.Log.Debug().Err(err).Str("subscription", s.Name).Msg("cannot store the handlers' shapes; checks cannot tell what they read")
		}
		if retry.Sleep(ctx, pause) != nil {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordStopTimeout)
			defer cancel()
			if pool.bus.Conn.IsConnected() {
				// If this fails, contract checks merely keep considering this version for longer.
				_ = s.Build.End(ending, pool.registry.Checkpoints.Bucket, s.Name, pool.bus.Now())
			}
			return
		}
	}
}
