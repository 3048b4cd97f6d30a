package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
)

// The active process of an ordered subscription may be cut off from its handlers' database while a standby is not.
//
//  1. When its events do not move, the active process checks its databases. It notes a failure in the lease.
//  2. A standby that sees the note checks its own. If they work for standbyPatience, it names itself as the successor.
//  3. The active process cannot renew such a lease, and cancels its handlers. The successor takes the expired lease.
//
// So the lease stays where it is while Postgres is down for all.
const (
	cutOffInterval = 5 * time.Second
	checkTimeout   = 2 * time.Second
	knockTimeout   = 5 * time.Second

	// standbyPatience lets the active process notice first that Postgres is back for all.
	standbyPatience = cutOffInterval + checkTimeout + knockTimeout + leaseRenewInterval + leaseMargin
)

// watchDatabases keeps o.cutOff up to date until ctx ends.
func (o *order) watchDatabases(ctx context.Context) {
	defer o.cutOff.Store(nil)
	var before []*delivery
	for retry.Sleep(ctx, cutOffInterval) == nil {
		now := o.r.heartbeats.list()
		stuck := slices.ContainsFunc(now, func(d *delivery) bool { return slices.Contains(before, d) })
		before = now
		known := o.cutOff.Load()
		var err error
		if o.holdsMessages() && (stuck || known != nil || o.r.outage() != "") {
			err = o.r.databaseFault(ctx)
		}
		switch {
		case err == nil || ctx.Err() != nil:
			o.cutOff.Store(nil)
		case known == nil:
			text := bounds.Clip(lasterror.Text(err), bounds.MaxErrorText)
			o.cutOff.Store(&roster.Starved{Subscription: o.r.sub.Name, Since: time.Now().UTC(), Outage: text})
			o.r.log.Warn().Str("error", text).Msg("the active process of an ordered subscription cannot use its database; a standby that can will take over")
		}
	}
}

func (o *order) holdsMessages() bool {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	return len(o.lanes.bySeq) > 0
}

// databaseFault returns why a transactional handler cannot run now. A check that gets no answer may only have waited
// for a busy pool, so a knock decides then.
func (r *runner) databaseFault(ctx context.Context) error {
	for _, db := range r.sub.distinctDatabases() {
		if db.Shared() {
			continue
		}
		err := probeDatabase(ctx, checkTimeout, db.Check)
		if isAtConnectionLimit(err) && r.runsHandler() { // the handlers have all the connections that Postgres allows
			continue
		}
		if errors.Is(err, errNoAnswer) {
			err = probeDatabase(ctx, knockTimeout, db.Knock)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isAtConnectionLimit(err error) bool {
	var refusal interface{ SQLState() string }
	return errors.As(err, &refusal) && refusal.SQLState() == "53300"
}

func (r *runner) runsHandler() bool {
	return slices.ContainsFunc(r.heartbeats.list(), func(d *delivery) bool { return d.deadline.Load() != 0 })
}

// distinctDatabases has one database for each pool, so that the time of a check does not grow with the routes.
func (s *Subscription) distinctDatabases() map[any]sibling.Database {
	distinct := map[any]sibling.Database{}
	for _, db := range s.Databases {
		distinct[db.Identity()] = db
	}
	return distinct
}

// canUseDatabases reports whether the subscription has transactional handlers, and all of them can run now.
func (r *runner) canUseDatabases(ctx context.Context) bool {
	for _, db := range r.sub.distinctDatabases() {
		if db.Shared() || probeDatabase(ctx, checkTimeout, db.Check) != nil {
			return false
		}
	}
	return len(r.sub.Databases) > 0
}

var errNoAnswer = errors.New("the database does not answer")

// probeDatabase does not wait for probe beyond the limit, because lib/pq ignores a context on a silent connection.
func probeDatabase(ctx context.Context, limit time.Duration, probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil { // in the user's driver
				result <- fmt.Errorf("panic: %v", p)
			}
		}()
		result <- probe(ctx)
	}()
	select {
	case err := <-result:
		if err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return errNoAnswer
}
