package saga

import (
	"context"
	"sync/atomic"
	"time"
	"weak"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/pg/pooler"
)

const (
	standbyInterval = 30 * time.Second
	// standbyGrace is how long a due saga is left to the relays, which poll every 5 s.
	standbyGrace = 30 * time.Second
	// standbyWait is the most that undoing other sagas adds to one Execute.
	standbyWait = 5 * time.Second
)

// A standby undoes those of an executor's sagas that no relay takes, so that a crash is undone even if no process calls
// Run. It never purges, because a relay elsewhere may have a longer Retention.
type standby struct {
	relay  *Relay        // claims only sagas whose steps are all the executor's
	runs   *atomic.Int32 // the active calls of the executor's Run
	busy   atomic.Bool
	looked throttle
}

// newStandby returns a standby that looks for abandoned sagas until the program drops its executor.
func newStandby(r *Relay, own serviceActions) *standby {
	cautious := &Relay{cfg: r.cfg, log: r.log, passes: r.passes, metrics: r.metrics, actions: own, share: r.share}
	cautious.cfg.OrphanAfter = -1
	s := &standby{relay: cautious, runs: &r.running}
	lookLater(weak.Make(s))
	return s
}

// lookLater uses a timer and a weak pointer, so that an executor has no goroutine and needs no Close.
func lookLater(ref weak.Pointer[standby]) {
	time.AfterFunc(standbyInterval, func() {
		if s := ref.Value(); s != nil {
			s.looked.allow(0)
			s.look()
			lookLater(ref)
		}
	})
}

// catchUp serves a process that ends, or is frozen, before its timer fires.
func (s *standby) catchUp(ctx context.Context) {
	if !s.looked.allow(2 * standbyInterval) {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.look()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(standbyWait):
	}
}

// look undoes the abandoned sagas. Its context is not a caller's, whose headers belong to another saga.
func (s *standby) look() {
	r := s.relay
	ctx := advice.On(context.Background(), r.cfg.Pool)
	if s.runs.Load() > 0 || advice.InTest(ctx) || s.busy.Swap(true) { // a test kit decides when sagas are undone
		return
	}
	defer s.busy.Store(false)
	if !s.findAbandoned(ctx) {
		return
	}
	if _, err := r.runDue(ctx); err != nil {
		r.cfg.Logger.Warn().Err(err).Msg("the saga relay failed, retrying")
	}
}

// The announcement has expired at once, so it stands for no relay. It records the database, so that a copy is known as one.
const findAbandoned = `
with home as (
	insert into {{schema}}.saga_relay (code, expires_at, home)
	select code, now(), {{schema}}.home() from (select unnest($1::text[]) except select code from {{schema}}.saga_relay) new (code) order by code
	on conflict (code) do nothing
)
select exists (
	select from {{schema}}.saga h where h.outcome in ('running', 'aborting') and h.due_at <= now() - $2::interval and not exists (
		select from {{schema}}.saga_step s where s.saga_id = h.id and s.code <> all ($1::text[])
			and s.state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED')
	)
)`

// findAbandoned logs no error: the pool may be closed or the schema not yet migrated, and Execute reports the rest.
func (s *standby) findAbandoned(ctx context.Context) (found bool) {
	r := s.relay
	codes := r.actions.acceptedCodes()
	if len(codes) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	err := pooler.WithoutPing(ctx, func(ctx context.Context) error {
		return r.log.db.QueryRow(ctx, r.cfg.Schema.SQL(findAbandoned), codes, standbyGrace).Scan(&found)
	})
	return err == nil && found
}
