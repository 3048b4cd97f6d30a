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

// storeShapesInterval is how soon a process restores shapes that NATS has lost. While they are there, it only reads.
const storeShapesInterval = 10 * time.Minute

// endTimeout is how long a process that stops tries to note that.
const endTimeout = 500 * time.Millisecond

// storeShapes keeps a subscription's shapes in NATS until ctx ends. Handlers never wait for it.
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
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
			defer cancel()
			if pool.bus.Conn.IsConnected() {
				_ = s.Build.End(ending, pool.registry.Checkpoints.Bucket, s.Name, pool.bus.Now()) // else the version counts for longer
			}
			return
		}
	}
}
