package relay

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/retry"
)

var deadSweepEvery = 10 * time.Second

// deadSweepLoop removes the dead letters of settled events, so that every dead letter that remains needs an operator.
func (s *session) deadSweepLoop(ctx context.Context) error {
	sweeper := upkeep.DeadSweeper{Mesh: s.m, Owns: s.owns}
	for {
		began := time.Now()
		if err := sweeper.Sweep(ctx); err != nil && ctx.Err() == nil {
			s.fault(zerolog.WarnLevel, err).Msg("dead letters of settled events cannot be removed, trying again")
		}
		if retry.Sleep(ctx, deadSweepEvery+time.Since(began)) != nil { // a long sweep leaves NATS as much time to others
			return nil
		}
	}
}
