package saga

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/retry"
)

// Relays announce their action codes in the saga_relay table, and executors read it to warn when no relay is running.
// The rows also record the database's identity, so relays can detect a copied database even if no outbox relay has run
// on it.
const (
	announceInterval       = 30 * time.Second
	runAnnouncementTTL     = 2 * time.Minute // how long an announcement by Relay.Run is valid
	runOnceAnnouncementTTL = time.Hour       // how long an announcement by Relay.RunOnce, whose schedule is unknown, is valid
	relayCheckInterval     = time.Minute
	relayCheckTimeout      = 5 * time.Second
)

// A throttle lets one caller through in each period.
type throttle struct{ last atomic.Pointer[time.Time] }

func (t *throttle) allow(period time.Duration) bool {
	last := t.last.Load()
	return (last == nil || time.Since(*last) >= period) && t.last.CompareAndSwap(last, new(time.Now()))
}

// Sorting by code makes all relays lock the rows in the same order, which prevents deadlocks.
const announceRelay = `
insert into {{schema}}.saga_relay as r (code, expires_at, home)
select distinct code, now() + $2::interval, {{schema}}.home() from unnest($1::text[]) code order by code
on conflict (code) do update set expires_at = greatest(r.expires_at, excluded.expires_at)`

func (r *Relay) announce(ctx context.Context, lifetime time.Duration) {
	codes := r.actions.acceptedCodes()
	if len(codes) == 0 {
		return
	}
	if _, err := r.log.db.Exec(ctx, r.cfg.Schema.SQL(announceRelay), codes, lifetime); err != nil && ctx.Err() == nil {
		r.cfg.Logger.Debug().Err(err).Msg("the saga relay could not announce itself")
	}
}

func (r *Relay) keepAnnouncing(ctx context.Context) {
	for ctx.Err() == nil {
		r.announce(ctx, runAnnouncementTTL)
		retry.Sleep(ctx, announceInterval)
	}
}

// Check reports whether a durable executor is set up fully: its log must be in the database of its transactions, and a
// relay with its actions must run in some process ([ErrNoRelay]). It suits a readiness probe.
func (x *Executor) Check(ctx context.Context) error {
	return errors.Join(x.checkDatabase(ctx), x.checkRelay(ctx))
}

const codesWithoutRelay = `
select array(select unnest($1::text[]) except select code from {{schema}}.saga_relay where expires_at > now() order by 1)`

func (x *Executor) checkRelay(ctx context.Context) error {
	if x.relay == nil || x.relay.running.Load() > 0 {
		return nil
	}
	var missing []string
	if err := x.store.db.QueryRow(ctx, x.store.schema.SQL(codesWithoutRelay), x.actions.storedCodes()).Scan(&missing); err != nil {
		return fmt.Errorf("saga: look for a relay: %w", explainSchema(err))
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w (actions: %s)", ErrNoRelay, strings.Join(missing, ", "))
	}
	return nil
}

// warnWithoutRelay runs after a saga rather than before, so that a relay that was just started has had time to announce
// itself.
func (x *Executor) warnWithoutRelay(ctx context.Context) {
	if advice.InTest(ctx) || !x.relayCheckThrottle.allow(relayCheckInterval) { // a test kit runs the relay only while it settles
		return
	}
	ctx, cancel := context.WithTimeout(ctx, relayCheckTimeout)
	defer cancel()
	if err := x.checkRelay(ctx); errors.Is(err, ErrNoRelay) {
		advice.MissingSagaRelay.Warn(&x.cfg.Logger).Err(err).Msg("no saga relay is running; old sagas are not purged")
	}
}
