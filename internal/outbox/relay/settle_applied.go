package relay

import (
	"context"
	"sync/atomic"
	"time"

	"jetmesh/internal/retry"
)

// handlersReturn is how long handlers get to deliver the outcomes that an outage of NATS has kept back.
const handlersReturn = 3 * time.Second

// appliedOutcomes tells up to what time the rows show the handlers' outcomes. Until then, an event that looks unsettled
// may have been handled. Its times are by the database's clock.
type appliedOutcomes struct {
	asked chan time.Time
	until atomic.Pointer[time.Time]
}

// Cover reports whether every outcome that NATS had at a time is applied.
func (a *appliedOutcomes) Cover(at time.Time) bool {
	until := a.until.Load()
	return until != nil && !until.Before(at)
}

// Ask makes appliedLoop wait for the outcomes that NATS has now. It does not block.
func (a *appliedOutcomes) Ask(now time.Time) {
	select {
	case a.asked <- now:
	default:
	}
}

// appliedLoop answers [appliedOutcomes.Ask].
func (s *session) appliedLoop(ctx context.Context) error {
	if retry.Sleep(ctx, handlersReturn) != nil {
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case at := <-s.applied.asked:
			if err := s.awaitOutcomes(ctx); err != nil {
				s.log.Debug().Err(err).Msg("cannot tell whether all outcomes are applied")
			} else {
				s.applied.until.Store(&at)
			}
		}
	}
}

// awaitOutcomes waits until the settler has acked the outcomes that NATS has now.
func (s *session) awaitOutcomes(ctx context.Context) error {
	stream, err := s.m.JetStream().Stream(ctx, s.m.Names.OutcomesStream())
	if err != nil {
		return err
	}
	last := stream.CachedInfo().State.LastSeq
	for _, source := range s.sourceIDs() {
		for {
			durable, err := stream.Consumer(ctx, s.m.Names.OutcomesDurable(source))
			if err != nil {
				return err
			}
			info := durable.CachedInfo()
			if info.AckFloor.Stream >= last || info.NumPending == 0 && info.NumAckPending == 0 {
				break
			}
			if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}
