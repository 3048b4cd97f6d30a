package relay

import (
	"context"
	"sync/atomic"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/store"
)

// A restore brings back the scheduled events that a lost effect had cancelled, such as the reminder of an order that was
// paid. So while the relay's own database is being repaired, its due events wait.

// A scheduleHold decides whether due events wait. Only loadRepairs changes it.
type scheduleHold struct {
	held     atomic.Bool
	progress marks.Progress
}

func (s *session) updateScheduleHold(all marks.Losses) {
	h := &s.scheduleHold
	left, holds := h.progress.HoldsTimers(all, func(l *marks.Loss) bool { return l.HoldsScheduleOf(s.owns) })
	switch was := h.held.Swap(holds); {
	case holds && !was:
		s.log.Info().Msg("scheduled events wait for the repair of this database")
	case was && !holds:
		s.log.Info().Int("outstanding", left).Msg("scheduled events no longer wait for the repair")
	}
}

// firedBefore returns nil unless due events wait. Otherwise it lists those that have a failure record, in the form of
// [store.IDPrefix]. They were sent, so nothing had cancelled them, and the recovery needs their rows.
func (r *recovery) firedBefore(ctx context.Context) (only []string, err error) {
	if !r.scheduleHold.held.Load() {
		return nil, nil
	}
	err = r.awaitNATS(ctx, func() error {
		only = []string{}
		return engine.Of(r.m).Ledger.EachRecord(ctx, func(rec *meshtype.Record, _ uint64) {
			if r.owns(rec.Source) {
				only = append(only, store.IDPrefix(rec.EventID))
			}
		})
	})
	return only, err
}
