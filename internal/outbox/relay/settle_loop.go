package relay

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/engine/wire"
)

// maxSettleBatch bounds the outcomes per statement. The bound grows with the latency to Postgres.
const maxSettleBatch = 4000

// A settler writes the outcomes of published events to their rows.
type settler struct {
	*session
	*readProgress
	publisher *publisher
	lines     *lines
	fair      *fairness
	recovery  *recovery
	reclaimer *reclaimer

	began    time.Time // when the session began, by the mesh's clock
	gathered time.Time // when gather last returned
	gatherer traffic.Gatherer
}

// settleLoop applies outcomes and acks them after the commit, marks unsettled rows as dispatching, and runs the sweep.
// These jobs share one loop because their statements lock many rows in different orders and would deadlock. It also
// lets outcomes go first, which makes many marks unnecessary.
func (s *settler) settleLoop(ctx context.Context) error {
	outcomes, err := s.readOutcomes(ctx)
	if err != nil {
		return err
	}
	defer outcomes.stop()

	// The end of ctx lets a running statement finish. Losing the lease cancels it, so that the outcomes are nakked at
	// once for the next relay.
	work := s.leaseCtx
	marks := time.NewTicker(minMarkDelay / 2)
	defer marks.Stop()
	tracks := time.NewTicker(sweepStepInterval)
	defer tracks.Stop()
	sweep := &sweep{settler: s, nextUpTo: s.markedUpTo(), at: time.Now()}
	for ctx.Err() == nil {
		// Start with the work that would otherwise starve while outcomes keep arriving.
		select {
		case <-tracks.C:
			if err := sweep.step(work); err != nil {
				return err
			}
		case lost := <-s.reclaimer.lost:
			if err := s.reclaimer.flagLost(work, lost); err != nil {
				return err
			}
		case err := <-outcomes.closed:
			return err
		default:
		}
		if err := s.mark(work, s.publisher.takeOverflow()); err != nil {
			return err
		}
		select {
		case first := <-outcomes.queue:
			if err := s.settle(work, s.gather(outcomes.queue, first)); err != nil {
				return err
			}
			continue
		default:
		}
		select {
		case <-ctx.Done():
		case err := <-outcomes.closed:
			return err
		case first := <-outcomes.queue:
			if err := s.settle(work, s.gather(outcomes.queue, first)); err != nil {
				return err
			}
		case lost := <-s.reclaimer.lost:
			if err := s.reclaimer.flagLost(work, lost); err != nil {
				return err
			}
		case <-tracks.C:
			if err := sweep.step(work); err != nil {
				return err
			}
		case now := <-marks.C:
			if err := s.mark(work, s.publisher.takeDue(now.Add(-s.publisher.dispatchingMarkDelay()))); err != nil {
				return err
			}
			s.publisher.decaySettleTime()
		}
	}
	if s.leaseCtx.Err() != nil {
		return errLeaseLost
	}
	// Mark all published rows, so that the next relay need not publish them again.
	err = s.mark(work, s.publisher.takeDue(time.Now().Add(time.Hour)))
	if err == nil && s.stopping() {
		sweep.finish(work)
	}
	s.cancelLease() // the writes are done: stop renewing, so that a slow NATS cannot delay the next relay
	if err == nil && s.stopping() {
		s.recovery.recordStop(ctx)
	}
	return err
}

// A message with at least minGatherBatch outcomes indicates a backlog. The settler then waits up to maxGatherWait for
// more messages, because each statement has a fixed cost and a commit.
const (
	minGatherBatch = 250
	maxGatherWait  = 100 * time.Millisecond
)

// While it gathers, the settler keeps its statements settleSpacing apart, so that each applies more outcomes. It waits
// only while further outcomes are expected.
const settleSpacing = 40 * time.Millisecond

// gather decodes the outcomes that have arrived. In a backlog, and under steady load, it waits for more, unless a
// line waits for one of them.
func (s *settler) gather(queue chan jetstream.Msg, msg jetstream.Msg) (got []outcomeMsg) {
	defer func() { s.gathered = time.Now() }()
	awaited := false
	for n, began := 0, time.Now(); ; {
		batch, err := wire.ParseOutcomes(msg.Data())
		if err != nil {
			s.log.Error().Err(err).Str("subject", msg.Subject()).Msg("outcomes are unreadable, their events stay unsettled")
			msg.TermWithReason("unreadable")
		} else {
			got = append(got, outcomeMsg{msg, batch, msg.Headers().Get(wire.InboxHeader)})
			n += len(batch.Outcomes)
			awaited = awaited || s.lines.awaits(batch.Outcomes)
			s.gatherer.Add(time.Now(), len(batch.Outcomes))
		}
		var wait time.Duration
		switch {
		case n >= maxSettleBatch*max(s.toPostgres.scale()/2, 1) || len(got) >= maxUnackedOutcomes:
			return got
		case len(queue) > 0:
			msg = <-queue
			continue
		case awaited:
		case len(batch.Outcomes) >= minGatherBatch && s.publisher.unsettledCount() >= n+minGatherBatch:
			wait = maxGatherWait - time.Since(began)
		case s.publisher.unsettledCount() > n && s.gatherer.Gathers(time.Now()):
			wait = s.gatherer.Window - time.Since(s.gathered)
		}
		if wait <= 0 {
			return got
		}
		select {
		case msg = <-queue:
		case <-time.After(wait):
			return got
		}
	}
}
