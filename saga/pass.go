package saga

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/rs/zerolog"
)

// next makes a pass over one saga that is due. It has claimed none if the Stats are zero.
func (r *Relay) next(ctx context.Context) (Stats, error) {
	if err := r.cfg.Schema.RefuseCopy(ctx, r.cfg.Pool); err != nil {
		return Stats{}, err
	}
	c, err := r.claim(ctx)
	if c == nil {
		return Stats{}, err
	}
	working, done := r.drain(ctx)
	defer done()
	s := Stats{Claimed: 1}
	log := r.cfg.Logger.With().Str("saga_id", c.ID).Str("name", c.name).Str("trace_id", c.traceID).Int("attempt", c.attempts).Logger()
	err = r.pass(working, c, log, &s)
	if errors.Is(err, ErrFenced) {
		log.Info().Msg("another process has taken a saga over")
		err = nil
	}
	r.passes.count(s)
	return s, err
}

func (r *Relay) pass(ctx context.Context, c *claim, log zerolog.Logger, s *Stats) error {
	w := walker{log: r.log, actions: r.actions, logger: log, lease: r.cfg.Lease, metrics: r.metrics, spent: c.spent}
	failures, err := w.walk(ctx, c.Ref)
	if err != nil {
		if ctx.Err() != nil && !c.spent {
			r.giveBack(c)
		}
		return err // it is due when the lease ends
	}
	ctx, cancel := lastWrite(ctx)
	defer cancel()
	fault("close")
	switch {
	case len(failures) == 0:
		if err = r.log.Close(ctx, c.Ref, true); err == nil {
			s.Compensated++
			log.Info().Msg("a saga was compensated")
		}
	case c.attempts >= MaxPasses:
		if err = r.bury(ctx, c); err == nil {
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

// drain is a context for one pass, which outlives ctx by the drain timeout.
func (r *Relay) drain(ctx context.Context) (context.Context, func()) {
	working, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.AfterFunc(r.cfg.DrainTimeout, cancel)
		context.AfterFunc(working, func() { timer.Stop() })
	})
	return working, func() { stop(); cancel() }
}

// giveBack returns a saga whose pass was cut off at the end of the process. Where that fails, it is due when the lease ends.
func (r *Relay) giveBack(c *claim) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = r.log.change(ctx, "release a saga", `
		update {{schema}}.saga set owner = '', attempts = greatest(attempts - 1, 0), due_at = now(), updated_at = now()
		where id = $1::uuid and outcome = 'aborting' and epoch = $2`, c.ID, c.Epoch)
}

// postpone gives the saga back until its next pass.
func (r *Relay) postpone(ctx context.Context, c *claim) error {
	return r.log.change(ctx, "postpone a saga", `
		update {{schema}}.saga set owner = '', due_at = now() + $3::interval, updated_at = now()
		where id = $1::uuid and outcome = 'aborting' and epoch = $2`, c.ID, c.Epoch, r.backoff(c.attempts))
}

// backoff after that many passes, a tenth more or less.
func (r *Relay) backoff(attempts int) time.Duration {
	d := r.cfg.Backoff
	for range attempts - 1 {
		if d *= 4; d >= r.cfg.MaxBackoff {
			break
		}
	}
	d = min(d, r.cfg.MaxBackoff)
	return d - d/10 + time.Duration(rand.Int64N(int64(d/5)+1))
}
