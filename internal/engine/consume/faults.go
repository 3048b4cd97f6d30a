package consume

import (
	"cmp"
	"context"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// logFault starts the log entry for a failure that holds up the subscription's events and will be retried. If such
// failures go on, doctor learns of them.
func (r *runner) logFault(err error) *zerolog.Event {
	r.pool.failures.Note(err, r.sub.Name)
	return bus.LogFault(r.log, err)
}

// reportFailures reports lasting failures to operators, until stop is called.
func (pool *Pool) reportFailures(subs []*Subscription) (stop func()) {
	reporter := lasterror.Reporter{
		Report: lasterror.Report{Instance: pool.bus.Instance, Role: lasterror.Handlers}, Conn: pool.bus.Conn, Streaks: []*lasterror.Streak{&pool.failures}, Tasks: &pool.inspections,
		Bucket: pool.registry.Checkpoints.Bucket, Now: pool.bus.Now, Database: pool.bus.Database,
		Check: func(ctx context.Context) error { return pool.stillDenied(ctx, subs) },
	}
	for _, s := range subs {
		reporter.Report.Subscriptions = append(reporter.Report.Subscriptions, s.Name)
		for _, db := range s.Databases {
			if reporter.Database == nil && !db.Shared() {
				reporter.Database = db.Exec
			}
		}
	}
	return reporter.Start()
}

// checkPermissions returns an error if the NATS user has the wrong role. Other missing permissions are only reported:
// other subscriptions may still work, and an operator can grant a permission while the process runs.
func (pool *Pool) checkPermissions(ctx context.Context, subs []*Subscription) error {
	wrongRole, missing := pool.missingPermission(ctx, subs)
	if wrongRole {
		return missing
	}
	if missing != nil {
		pool.denied.Store(true)
		bus.LogFault(pool.bus.Log, missing).Msg("the NATS user lacks a permission")
	}
	return nil
}

// stillDenied asks NATS only after a denial. A denied ack causes no other error, so nothing else would report it.
func (pool *Pool) stillDenied(ctx context.Context, subs []*Subscription) error {
	if !pool.denied.Swap(false) {
		return nil
	}
	_, missing := pool.missingPermission(ctx, subs)
	if missing != nil {
		pool.denied.Store(true)
	}
	return missing
}

// missingPermission takes the role for wrong if the user may neither store an owner's outcomes nor ack its events.
func (pool *Pool) missingPermission(ctx context.Context, subs []*Subscription) (wrongRole bool, missing error) {
	rights := pool.bus.JS.Rights(ctx, pool.bus.Log)
	storing := pool.topology.RequireRights(rights, mesh.RoleHandler, pool.bus.Names.OutcomeSubject("*"))
	for _, s := range subs {
		acking := pool.topology.RequireRights(rights, mesh.RoleHandler, topology.ConsumeSubjects(pool.bus.Names.EventsStream(), pool.bus.Names.OwnerDurable(s.Name))...)
		if acking != nil && storing != nil {
			return true, acking
		}
		missing = cmp.Or(missing, acking, storing)
	}
	return false, missing
}

// warnOfMissingUnits finds durations such as Per: 60, which are nanoseconds.
func (r *runner) warnOfMissingUnits() {
	for name, d := range map[string]time.Duration{"Timeout": r.sub.Timeout, "Limit.Per": r.sub.Limit.Per, "Backoff.Cap": r.sub.Backoff.Cap, "DrainTimeout": r.pool.cfg.DrainTimeout} {
		if d > 0 && d < time.Millisecond {
			advice.DurationUnit.Warn(&r.log).Str("setting", name).Stringer("value", d).Msg("a duration is under a millisecond: multiply it by a unit, such as time.Second")
		}
	}
}
