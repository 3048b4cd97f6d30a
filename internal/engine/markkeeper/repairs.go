package markkeeper

import (
	"context"
	"time"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/retry"
)

const (
	sessionTimeout = 2 * time.Second // of the comparison on a new connection
	maxSessions    = 4096            // closed connections are not reported, so the set starts anew at this size
	doubtPause     = 200 * time.Millisecond
)

// Repairs is what the mesh's losses mean for a process. It does not change.
type Repairs struct {
	approved map[string]*marks.Loss // by consumer
	stopped  map[string]bool        // by subscription
	timers   map[*keeper]bool       // the timers of its database's flows wait
}

// Approved returns the loss of an owner's consumer if an operator has approved its repair, or nil.
func (r *Repairs) Approved(consumer string) *marks.Loss { return r.approved[consumer] }

// Stops reports whether a subscription waits for the approval of a repair.
func (r *Repairs) Stops(subscription string) bool { return r.stopped[subscription] }

// Repairs returns the result of the last [Keepers.ReadRepairs].
func (ks *Keepers) Repairs() *Repairs { return ks.repairs.Load() }

// HoldsTimers reports whether the flows of a database must not act on their timers yet.
func (ks *Keepers) HoldsTimers(db handlerdb.Database) bool {
	return ks.Repairs().timers[ks.byDatabase[db]]
}

// SetCanWait says whether a subscription is to wait after a loss.
func (ks *Keepers) SetCanWait(subscription string, can bool) {
	if can {
		ks.canWait.Store(subscription, true)
	} else {
		ks.canWait.Delete(subscription)
	}
}

// CanWait returns the last value of [Keepers.SetCanWait].
func (ks *Keepers) CanWait(subscription string) bool {
	_, can := ks.canWait.Load(subscription)
	return can
}

// ReadRepairs reads the mesh's losses.
func (ks *Keepers) ReadRepairs(ctx context.Context) error {
	ks.reading.Lock()
	defer ks.reading.Unlock()
	all, err := ks.store.Losses(ctx)
	if err != nil {
		return err
	}
	now := &Repairs{approved: map[string]*marks.Loss{}, stopped: map[string]bool{}, timers: map[*keeper]bool{}}
	for _, l := range all.List {
		if !l.Tap && !l.ApprovedAt.IsZero() {
			now.approved[l.Consumer] = l
		}
	}
	for _, k := range ks.all {
		standing := k.standingBeside(&all)
		_, now.timers[k] = k.timers.HoldsTimers(all, standing.IsRepairedBy)
		for _, l := range all.Waiting(standing) {
			if ks.CanWait(l.Subscription) && k.serves(l.Subscription) {
				now.stopped[l.Subscription] = true
			}
		}
	}
	for subscription := range ks.Repairs().stopped {
		for _, k := range ks.all {
			if !now.Stops(subscription) && k.serves(subscription) {
				k.doubt() // NATS may have forgotten the loss
			}
		}
	}
	before := ks.repairs.Swap(now)
	for _, h := range ks.handlers {
		if before.Stops(h.Subscription) != now.Stops(h.Subscription) {
			ks.changed(h.Subscription)
		}
	}
	return nil
}

// doubt makes the handlers wait for a sync.
func (k *keeper) doubt() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.doubts++
	k.wake.Send()
}

func (k *keeper) serves(subscription string) bool {
	for _, h := range k.keepers.handlers {
		if h.Subscription == subscription && k.keepers.byDatabase[h.DB] == k {
			return true
		}
	}
	return false
}

// standingBeside returns the keeper's standing. It doubts that once if another process has found a newer loss.
func (k *keeper) standingBeside(all *marks.Losses) marks.Standing {
	k.mu.Lock()
	defer k.mu.Unlock()
	if counter := all.UnknownTo(k.standing); counter > k.heard {
		k.heard = counter
		k.doubts++
		k.wake.Send()
	}
	return k.standing
}

// publishStanding lets the result of a sync take effect. No connection may compare with a new standing before the process
// knows who waits, so that standing counts as a doubt meanwhile.
func (k *keeper) publishStanding(ctx context.Context) (ok bool) {
	standing := k.mark.Standing()
	k.mu.Lock()
	isNew := standing.HasLostMoreThan(k.standing)
	k.standing = standing
	k.failing = false
	if isNew {
		k.doubts++
	}
	k.mu.Unlock()
	if !isNew {
		return true
	}
	k.wake.Send()
	return k.keepers.ReadRepairs(ctx) == nil
}

// answerDoubts syncs if a connection has called for that, and reports whether it has succeeded. If it keeps failing, the
// handlers go on.
func (k *keeper) answerDoubts(ctx context.Context) (synced bool) {
	k.mu.Lock()
	doubts, answered := k.doubts, k.answered
	k.mu.Unlock()
	if doubts == answered {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	for range retry.NowAndEvery(ctx, doubtPause) {
		synced = k.sync(ctx, markTimeout) && k.keepers.ReadRepairs(ctx) == nil
		if synced {
			break
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.answered = doubts
	k.failing = !synced
	return synced
}

// Doubts reports whether a database may have gone back in time, while its keeper has yet to find out. It compares the mark
// if the connection is new.
func (ks *Keepers) Doubts(ctx context.Context, db handlerdb.Database, s handlerdb.Session) bool {
	k := ks.byDatabase[db]
	if k == nil {
		return false
	}
	k.mu.Lock()
	doubted, known, standing := k.doubts > k.answered, k.failing || k.sessions[s.ID()], k.standing
	k.mu.Unlock()
	if doubted || known || s.ID() == "" {
		return doubted
	}
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	holds, err := standing.Holds(ctx, ks.store, s)
	if err != nil {
		ks.bus.Log.Debug().Err(err).Msg("cannot compare the mark on a new connection")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.sessions) >= maxSessions {
		clear(k.sessions)
	}
	k.sessions[s.ID()] = true
	if err == nil && !holds {
		k.doubts++
		k.wake.Send()
	}
	return k.doubts > k.answered
}

// ForgetSessions has the mark compared again on each connection. After an outage, one may lead to another database.
func (ks *Keepers) ForgetSessions(db handlerdb.Database) {
	if k := ks.byDatabase[db]; k != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		clear(k.sessions)
		k.failing = false
	}
}
