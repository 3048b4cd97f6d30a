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
	// standbyWait is the most that undoing other sagas adds to one Execute. It is the default timeout of a call.
	standbyWait = 30 * time.Second
	// standbyMaxAge leaves old sagas to an operator, who is told of them: somebody may have undone them by hand.
	standbyMaxAge = 7 * 24 * time.Hour
)

// A standby undoes those of an executor's sagas for which no relay runs, so that a crash is undone even if no process calls
// Run. It never purges, because a relay elsewhere may have a longer Retention.
type standby struct {
	relay        *Relay        // claims only sagas whose steps are all the executor's
	runs         *atomic.Int32 // the active calls of the executor's Run
	busy         atomic.Bool
	looked       throttle
	isHomeStored bool // guarded by busy
}

// newStandby returns a standby that looks for abandoned sagas until the program drops its executor.
func newStandby(r *Relay, own serviceActions) *standby {
	cautious := &Relay{cfg: r.cfg, log: r.log, passes: r.passes, metrics: r.metrics, actions: own, share: r.share, maxAge: standbyMaxAge}
	cautious.cfg.OrphanAfter = -1
	cautious.cfg.DrainTimeout = 0
	s := &standby{relay: cautious, runs: &r.running}
	lookLater(weak.Make(s))
	return s
}

// lookLater uses a timer and a weak pointer, so that an executor has no goroutine and needs no Close.
func lookLater(ref weak.Pointer[standby]) {
	time.AfterFunc(standbyInterval, func() {
		if s := ref.Value(); s != nil {
			s.looked.allow(0)
			s.look(context.Background())
			lookLater(ref)
		}
	})
}

// catchUp serves a process that ends, or is frozen, before its timer fires. It leaves the caller half of its time, and
// no call running. A pass that it cuts off does not count.
func (s *standby) catchUp(caller context.Context) {
	if caller.Err() != nil || !s.looked.allow(2*standbyInterval) {
		return
	}
	wait := standbyWait
	if deadline, ok := caller.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait) // the caller's headers belong to another saga
	defer cancel()
	defer context.AfterFunc(caller, cancel)()
	s.look(ctx)
}

// look undoes the abandoned sagas.
func (s *standby) look(ctx context.Context) {
	r := s.relay
	ctx = advice.On(ctx, r.cfg.Pool)
	if s.runs.Load() > 0 || advice.InTest(ctx) || s.busy.Swap(true) { // a test kit decides when sagas are undone
		return
	}
	defer s.busy.Store(false)
	if !s.findAbandoned(ctx) {
		return
	}
	if _, err := r.runDue(ctx); err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn().Err(err).Msg("the saga relay failed, retrying")
	}
}

// The announcement has expired at once, so it stands for no relay. It records the database, so that a copy is known as one.
const storeHome = `
insert into {{schema}}.saga_relay (code, expires_at, home)
select distinct code, now(), {{schema}}.home() from unnest($1::text[]) code order by code
on conflict (code) do nothing`

const findAbandoned = `
select cardinality((` + codesWithoutRelay + `)) > 0 and exists (
	select from {{schema}}.saga h
	where h.outcome in ('running', 'aborting') and h.due_at <= now() - $2::interval and h.created_at > now() - $3::interval and not exists (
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
		if !s.isHomeStored { // a missing grant must not stop compensations
			_, err := r.log.db.Exec(ctx, r.cfg.Schema.SQL(storeHome), codes)
			s.isHomeStored = err == nil
		}
		return r.log.db.QueryRow(ctx, r.cfg.Schema.SQL(findAbandoned), codes, standbyGrace, standbyMaxAge).Scan(&found)
	})
	return err == nil && found
}
