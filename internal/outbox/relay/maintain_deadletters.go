package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/internal/upkeep"
)

// purgeDeadLetters deletes the dead letters of events that are gone or have been settled for the retention. It keeps a
// dead letter while its subscription, which may be a webhook queue, has an open failure record for the event.
func (p *purger) purgeDeadLetters(ctx context.Context, cutoff time.Time, open map[string]bool) error {
	for seq := uint64(1); seq != 0; {
		began := time.Now()
		letters, next, err := engine.Of(p.m).DeadLetters.DeadLettersFrom(ctx, seq)
		if err != nil {
			return err
		}
		p.keptRecords += len(letters)
		var ids []string
		for _, d := range letters {
			ids = append(ids, d.ID)
		}
		keep, err := p.retainedEvents(ctx, ids, p.cfg.Retention)
		if err != nil {
			return err
		}
		for _, d := range letters {
			if d.DiedAt.After(cutoff) {
				return nil // all later dead letters are younger still
			}
			if !p.owns(d.Source) || keep[d.ID] || open[recordKey(d.Subscription, d.ID)] {
				continue
			}
			if err := engine.Of(p.m).DeadLetters.DiscardDeadLetter(ctx, d.Seq); err != nil && !errors.Is(err, meshtype.ErrNoDeadLetter) {
				return fmt.Errorf("purge dead letters: %w", err)
			}
		}
		seq = next
		if seq != 0 {
			if err := store.Throttle(ctx, time.Since(began)); err != nil {
				return err
			}
		}
	}
	return nil
}

// deadSweepLoop removes the dead letters of settled events, so that every dead letter that remains needs an operator.
func (s *session) deadSweepLoop(ctx context.Context) error {
	sweeper := upkeep.DeadSweeper{Mesh: s.m, Owns: s.owns}
	for {
		began := time.Now()
		err := sweeper.Sweep(ctx)
		s.health.tasks.Note("dead letters", err)
		if err != nil && ctx.Err() == nil {
			s.logFault(zerolog.WarnLevel, err).Msg("dead letters of settled events cannot be removed, trying again")
		}
		if retry.Sleep(ctx, s.tuning.DeadSweepInterval+time.Since(began)) != nil { // pause longer after a long sweep, to limit the load on NATS
			return nil
		}
	}
}
