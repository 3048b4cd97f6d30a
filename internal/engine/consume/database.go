package consume

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/binding"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	bindingTimeout  = 5 * time.Second
	bindingInterval = 30 * time.Second
	copyInterval    = 5 * time.Second        // between the checks of a copy that waits for its original to stop
	bindingPause    = 200 * time.Millisecond // at least, between the checks of a runner
	waitLogInterval = 10 * time.Minute
)

// A databaseBinding keeps a subscription from running on a database that it is not bound to; see package binding. It is nil
// for a subscription that needs no binding.
//
// A process that must wait has no runner, and so holds no messages. If the database does not answer, the
// runner starts and reports the outage, but hands its events back until the process is admitted.
type databaseBinding struct {
	pool     *Pool
	keeper   *binding.Keeper
	wake     retry.Signal
	heldBack atomic.Bool // an event was handed back since the last check

	logged   roster.Wait
	loggedAt time.Time
}

func (pool *Pool) makeBindings(subs []*Subscription) {
	pool.bindings = map[string]*databaseBinding{}
	lists := new(binding.Lists)
	for _, s := range subs {
		routes := map[string]handlerdb.Database{}
		for r, db := range s.Databases {
			routes[r.key()] = db
		}
		if len(routes) > 0 && !s.AnyDatabase {
			keeper := &binding.Keeper{Bus: pool.bus, Bucket: pool.registry.Checkpoints.Bucket, Lists: lists, Subscription: s.Name, Routes: routes}
			pool.bindings[s.Name] = &databaseBinding{pool: pool, keeper: keeper, wake: retry.NewSignal()}
			pool.keepers.NoteConsumers(s.Name, nil)
		}
	}
}

func (r Route) key() string { return r.Consumer + " " + r.EventType }

func (b *databaseBinding) admitted() bool { return b == nil || b.keeper.Admitted() }

func (b *databaseBinding) wait() *roster.Wait {
	if b == nil {
		return nil
	}
	return b.keeper.Wait()
}

func (b *databaseBinding) inbox(r Route) (inbox roster.Inbox, known bool) {
	if b == nil {
		return inbox, false
	}
	return b.keeper.Inbox(r.key())
}

func (b *databaseBinding) checkSoon() {
	if b != nil {
		b.wake.Send()
	}
}

// check compares the process's databases with the binding. A database's mark names only the subscriptions that may run there.
func (b *databaseBinding) check(ctx context.Context, s *Subscription) {
	checking, cancel := context.WithTimeout(ctx, bindingTimeout)
	defer cancel()
	err := b.keeper.Check(checking)
	if err != nil && ctx.Err() == nil {
		b.pool.bus.Log.Debug().Err(err).Str("subscription", s.Name).Msg("cannot check which database the subscription is bound to")
	}
	if b.admitted() {
		b.pool.keepers.NoteConsumers(s.Name, s.Consumers())
		return
	}
	b.pool.keepers.NoteConsumers(s.Name, nil)
	if err != nil && b.wait() == nil && b.heldBack.Swap(false) { // until then, the handlers report an outage themselves
		b.pool.failures.Note(fmt.Errorf("check which database %s is bound to: %w", s.Name, err), s.Name)
	}
}

// mustWait checks the binding of a subscription that has no runner, and logs why it waits.
func (b *databaseBinding) mustWait(ctx context.Context, s *Subscription) bool {
	if b == nil {
		return false
	}
	b.keeper.Doubt()
	b.check(ctx, s)
	wait := b.wait()
	if wait == nil {
		return false
	}
	if *wait != b.logged || time.Since(b.loggedAt) >= waitLogInterval {
		b.logged = *wait
		b.loggedAt = time.Now()
		line := b.pool.bus.Log.Warn().Str("subscription", s.Name).Str("bound_to", wait.BoundTo).Str("remedy", wait.Remedy())
		if wait.Error != "" {
			line = line.Str("error", wait.Error)
		} else {
			line = line.Str("database", wait.Database)
		}
		line.Msg("the subscription waits, because it is bound to another database")
	}
	if b.pool.bus.Now().Sub(wait.Since) >= bindingInterval {
		b.placeIfLost(ctx, s)
	}
	return true
}

// placeIfLost creates the durable if NATS has lost it and the bound database has no process. Otherwise operators would
// neither see the subscription nor be able to move it.
func (b *databaseBinding) placeIfLost(ctx context.Context, s *Subscription) {
	_, err := b.pool.registry.Subscription(ctx, s.Name)
	if errors.Is(err, mesh.ErrNoSubscription) {
		err = b.pool.Place(ctx, []*Subscription{s})
	}
	if err != nil && ctx.Err() == nil {
		b.pool.bus.Log.Debug().Err(err).Str("subscription", s.Name).Msg("cannot create the durable of a waiting subscription")
	}
}

// pollInterval is how often a subscription without a runner looks whether it can run.
func (b *databaseBinding) pollInterval() time.Duration {
	switch wait := b.wait(); {
	case wait == nil:
		return stoppedPollInterval
	case wait.MayReplace:
		return copyInterval
	}
	return bindingInterval
}

// watch checks the binding until ctx ends, or until the runner must stop.
func (b *databaseBinding) watch(ctx context.Context, r *runner) {
	for b.wait() == nil {
		if retry.Sleep(ctx, bindingPause) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		case <-time.After(bindingInterval - rand.N(bindingInterval/3)):
		}
		b.check(ctx, r.sub)
	}
	_ = r.outdate()
}

// holdsBack reports whether a handler that has its connection must not run yet.
func (b *databaseBinding) holdsBack() bool {
	if b.admitted() {
		return false
	}
	b.heldBack.Store(true)
	b.checkSoon()
	return true
}
