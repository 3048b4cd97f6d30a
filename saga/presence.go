package saga

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"jetmesh/internal/retry"
)

// Relays announce their action codes in table saga_relay, and executors read it to warn. The table also lets relays recognise
// the copy of a database that has no relay of events.
const (
	announceEvery   = 30 * time.Second
	runLifetime     = 2 * time.Minute // of an announcement of Relay.Run
	runOnceLifetime = time.Hour       // of an announcement of Relay.RunOnce, whose schedule is unknown
	relayCheckEvery = time.Minute
	relayCheckTime  = 5 * time.Second
)

// A throttle lets one caller through in each period.
type throttle struct{ last atomic.Pointer[time.Time] }

func (t *throttle) due(period time.Duration) bool {
	last := t.last.Load()
	return (last == nil || time.Since(*last) >= period) && t.last.CompareAndSwap(last, new(time.Now()))
}

// The order keeps two relays from deadlocking.
const announceRelay = `
insert into {{schema}}.saga_relay as r (code, expires_at, home)
select distinct code, now() + $2::interval, {{schema}}.home() from unnest($1::text[]) code order by code
on conflict (code) do update set expires_at = greatest(r.expires_at, excluded.expires_at)`

func (r *Relay) announce(ctx context.Context, lifetime time.Duration) {
	codes := r.actions.accepted()
	if len(codes) == 0 {
		return
	}
	if _, err := r.log.db.Exec(ctx, r.cfg.Schema.SQL(announceRelay), codes, lifetime); err != nil && ctx.Err() == nil {
		r.cfg.Logger.Debug().Err(err).Msg("the saga relay could not announce itself")
	}
}

func (r *Relay) keepAnnouncing(ctx context.Context) {
	for ctx.Err() == nil {
		r.announce(ctx, runLifetime)
		retry.Sleep(ctx, announceEvery)
	}
}

// Check reports whether a durable executor can finish its sagas after a crash: its log must be in the database of its transactions,
// and a relay with its actions must run in some process ([ErrNoRelay]). It suits a readiness probe.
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
	if err := x.store.db.QueryRow(ctx, x.store.schema.SQL(codesWithoutRelay), x.actions.written()).Scan(&missing); err != nil {
		return fmt.Errorf("saga: look for a relay: %w", explainSchema(err))
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w (actions: %s)", ErrNoRelay, strings.Join(missing, ", "))
	}
	return nil
}

// warnWithoutRelay runs after a saga, when a relay that was started just before the saga has had time to announce itself.
func (x *Executor) warnWithoutRelay(ctx context.Context, result error) {
	left, waits := result.(*CompensationError)
	due := x.relayCheck.due(relayCheckEvery)
	if !due && !waits {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, relayCheckTime)
	defer cancel()
	err := x.checkRelay(ctx)
	if !errors.Is(err, ErrNoRelay) {
		return
	}
	if waits {
		left.noRelay = true
	}
	if due {
		x.cfg.Logger.Warn().Err(err).Msg("no saga relay is running; sagas will not be undone after a crash")
	}
}
