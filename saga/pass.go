package saga

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/travel"
	"jetmesh/outbox"
)

// runNextPass claims one due saga and runs a compensation pass on it. It returns zero Stats if no saga was claimed.
// It calls noCopy once it knows that the database is no copy, and claimed before the pass.
func (r *Relay) runNextPass(ctx context.Context, noCopy, claimed func()) (Stats, error) {
	// An undo may hold a connection while its call hangs. The wait comes before the claim, whose lease would run out.
	if r.share != nil {
		done, err := r.share.Await(ctx)
		if err != nil {
			return Stats{}, err
		}
		defer done()
	}
	if err := r.cfg.Schema.RefuseCopy(ctx, r.cfg.Pool); err != nil {
		return Stats{}, err
	}
	noCopy()
	c, err := r.claim(ctx)
	if c == nil {
		return Stats{}, err
	}
	claimed()
	working, done := r.drainContext(ctx)
	defer done()
	s := Stats{Claimed: 1}
	log := r.cfg.Logger.With().Ctx(ctx).Str("saga_id", c.ID).Str("name", c.name).Str("trace_id", c.traceID).Int("attempt", c.attempts).Logger()
	err = r.pass(working, c, log, &s)
	if errors.Is(err, ErrFenced) {
		log.Info().Msg("another process has taken a saga over")
		err = nil
	}
	r.passes.count(s)
	return s, err
}

func (r *Relay) pass(ctx context.Context, c *claim, log zerolog.Logger, s *Stats) error {
	var stored storedFailure
	_ = decode([]byte(c.undoState), &stored) // a saga without headers may have stored nothing
	ctx = travel.Only(ctx, stored.Headers)   // never with the tenant of the relay's caller
	w := compensator{log: r.log, actions: r.actions, logger: log, lease: r.cfg.Lease, metrics: r.metrics, takenOver: true, exhausted: c.exhausted}
	failures, err := w.walk(ctx, c.sagaRef)
	if err != nil {
		if ctx.Err() != nil && !c.exhausted {
			r.release(c)
		}
		return err // unless its lease was released above, the saga is due again when the lease expires
	}
	ctx, cancel := finalWriteContext(ctx)
	defer cancel()
	fault("close")
	switch {
	case len(failures) == 0:
		if err = r.log.Close(ctx, c.sagaRef, true); err == nil {
			s.Compensated++
			log.Info().Msg("a saga was compensated")
		}
	case r.withinRetryFor(ctx, c, failures):
		if err = r.keepRetrying(ctx, c); err == nil {
			s.Failed++
		}
	case c.attempts >= MaxPasses:
		if err = r.markDead(ctx, c); err == nil {
			s.Dead++
			log.Error().Msg("a saga is dead: its compensation failed too often")
		}
	default:
		if err = r.postpone(ctx, c); err == nil {
			s.Failed++
		}
	}
	fault("closed")
	return err
}

// drainContext returns the context for one pass. It is cancelled DrainTimeout after ctx ends.
func (r *Relay) drainContext(ctx context.Context) (context.Context, func()) {
	working, cancel := context.WithCancel(outbox.Apart(context.WithoutCancel(ctx)))
	stop := context.AfterFunc(ctx, func() {
		timer := time.AfterFunc(r.cfg.DrainTimeout, cancel)
		context.AfterFunc(working, func() { timer.Stop() })
	})
	return working, func() { stop(); cancel() }
}

// release gives up the lease on a saga whose pass was interrupted by shutdown, and does not count the pass. If the
// update fails, the saga becomes due when the lease expires.
func (r *Relay) release(c *claim) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = r.log.execFenced(ctx, "release a saga", `
		update {{schema}}.saga set owner = '', attempts = greatest(attempts - 1, 0), due_at = now(), updated_at = now()
		where id = $1::uuid and outcome = 'aborting' and epoch = $2`, c.ID, c.Epoch)
}

// postpone gives up the lease and schedules the saga's next pass after the backoff.
func (r *Relay) postpone(ctx context.Context, c *claim) error {
	return r.log.execFenced(ctx, "postpone a saga", `
		update {{schema}}.saga set owner = '', due_at = now() + $3::interval, updated_at = now()
		where id = $1::uuid and outcome = 'aborting' and epoch = $2`, c.ID, c.Epoch, r.backoff(c.attempts))
}

// backoff returns the delay after the given number of failed passes.
func (r *Relay) backoff(attempts int) time.Duration {
	d := r.cfg.Backoff
	for range attempts - 1 {
		d *= 4
		if d >= r.cfg.MaxBackoff {
			break
		}
	}
	return withJitter(min(d, r.cfg.MaxBackoff))
}

// withJitter changes a delay by up to 10% either way.
func withJitter(d time.Duration) time.Duration {
	return d - d/10 + time.Duration(rand.Int64N(int64(d/5)+1))
}
