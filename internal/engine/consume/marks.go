package consume

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/retry"
)

const (
	raiseInterval   = 2 * time.Second  // after work
	compareInterval = 30 * time.Second // at rest, and after an error
	markTimeout     = 10 * time.Second
	lastMarkTimeout = 2 * time.Second // of the raise at shutdown

	warnAfterRefusals = 6 // about a minute, in which a deploy may still migrate
)

// A markKeeper keeps the mark of one database, for all subscriptions of a process; see package marks.
type markKeeper struct {
	pool   *Pool
	keeper marks.Keeper

	mu    sync.Mutex
	first map[workKey]uint64 // the lowest stream sequence that has succeeded since the last raise

	// Only sync uses these.
	keyless  map[workKey]bool // without a source
	refusals int
}

type workKey struct{ subscription, consumer, source string }

// newMarkKeepers returns the keeper of each transactional handler's database. A single connection has none, because
// the handlers take turns on it, and it may be a test's transaction.
func (pool *Pool) newMarkKeepers(subs []*Subscription) map[sibling.Database]*markKeeper {
	keepers, byIdentity := map[sibling.Database]*markKeeper{}, map[any]*markKeeper{}
	for _, s := range subs {
		for _, db := range s.Databases {
			if db.Shared() {
				continue
			}
			id := db.Identity()
			if byIdentity[id] == nil {
				byIdentity[id] = &markKeeper{
					pool: pool, keeper: marks.Keeper{Store: pool.marks(), DB: db}, first: map[workKey]uint64{}, keyless: map[workKey]bool{},
				}
			}
			keepers[db] = byIdentity[id]
		}
	}
	return keepers
}

func (pool *Pool) marks() marks.Store {
	return marks.In(pool.registry.Checkpoints.Bucket, pool.bus.Now)
}

// keepMarks starts the keepers once started is closed. Call stop after the last handler has returned.
func (pool *Pool) keepMarks(ctx context.Context, started <-chan struct{}) (stop func()) {
	ctx, cancel := pool.bus.UntilClosed(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	seen := map[*markKeeper]bool{}
	for _, k := range pool.keepers {
		if !seen[k] {
			seen[k] = true
			running.Go(func() { k.run(ctx, started) })
		}
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// noteWork tells the keeper of the handler's database of a success.
func (d *delivery) noteWork() {
	k := d.r.pool.keepers[d.r.sub.database(&d.event)]
	if k == nil || d.event.Source == "" {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.noteLocked(workKey{d.r.sub.Name, d.event.Consumer, d.event.Source}, d.meta.Sequence.Stream)
}

func (k *markKeeper) noteLocked(key workKey, seq uint64) {
	if first, known := k.first[key]; !known || seq < first {
		k.first[key] = seq
	}
}

func (k *markKeeper) hasWork() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.first) > 0
}

func (k *markKeeper) run(ctx context.Context, started <-chan struct{}) {
	select {
	case <-started:
	case <-ctx.Done():
	}
	var comparedAt time.Time
	for failures := 0; ctx.Err() == nil; {
		if failures > 0 || k.hasWork() || time.Since(comparedAt) >= compareInterval {
			comparedAt = time.Now()
			failures++
			if k.sync(ctx, markTimeout) {
				failures = 0
			}
		}
		retry.Sleep(ctx, retry.Delay(max(failures, 1), raiseInterval, compareInterval))
	}
	if k.hasWork() && k.pool.bus.Conn.IsConnected() {
		k.sync(context.WithoutCancel(ctx), lastMarkTimeout)
	}
}

// sync compares and raises the mark. If that fails, it keeps the work for the next time.
func (k *markKeeper) sync(ctx context.Context, timeout time.Duration) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	k.mu.Lock()
	first := k.first
	k.first = map[workKey]uint64{}
	k.mu.Unlock()

	found, err := k.keeper.Sync(ctx, k.describe(first))
	k.logLosses(found)
	if err == nil {
		clear(k.keyless)
		return true
	}
	k.logFailure(err)
	k.mu.Lock()
	defer k.mu.Unlock()
	for key, seq := range first {
		k.noteLocked(key, seq)
	}
	return false
}

// logFailure warns once of a missing function or grant, which does not pass. The handlers report an outage themselves.
func (k *markKeeper) logFailure(err error) {
	var refusal interface{ SQLState() string }
	if errors.As(err, &refusal) && strings.HasPrefix(refusal.SQLState(), "42") {
		k.refusals++
	}
	if k.refusals == warnAfterRefusals {
		k.refusals++
		k.pool.bus.Log.Warn().Err(err).Msg("a restore of the handlers' database would go unnoticed: run `jetmesh migrate up` and `migrate grants` there")
		return
	}
	k.pool.bus.Log.Debug().Err(err).Msg("cannot raise the mark of the handlers' database, retrying")
}

// describe lists the readers that run on the database, with their work.
func (k *markKeeper) describe(first map[workKey]uint64) (work []marks.Work) {
	k.pool.mu.Lock()
	runners := slices.Clone(k.pool.runners)
	k.pool.mu.Unlock()
	readers, here := map[workKey]*marks.Work{}, map[workKey]bool{}
	for _, r := range runners {
		s := r.sub
		for route := range s.Routes {
			key := workKey{subscription: s.Name, consumer: route.Consumer}
			if readers[key] == nil {
				reader := marks.Reader{Subscription: s.Name, Consumer: route.Consumer, Tap: s.Tap, Types: map[string]bool{}}
				readers[key] = &marks.Work{Reader: reader, First: map[string]uint64{}}
			}
			db := s.Databases[route]
			readers[key].Types[route.EventType] = db != nil // another keeper may have the same database
			if k.pool.keepers[db] == k {
				here[key] = true
				k.keyless[key] = db.TakeWroteKeyless() || k.keyless[key]
			}
		}
	}
	for key, seq := range first {
		readers[workKey{subscription: key.subscription, consumer: key.consumer}].First[key.source] = seq
	}
	for key, w := range readers {
		w.Keyless = k.keyless[key]
		_, moved := k.pool.movedAway.Load(key)
		if here[key] && !moved {
			work = append(work, *w)
		}
	}
	return work
}

// noteConsumers tells the keepers which of the subscription's consumers were moved to another one.
func (pool *Pool) noteConsumers(s *Subscription) {
	kept := s.Consumers()
	for route := range s.Databases {
		key := workKey{subscription: s.Name, consumer: route.Consumer}
		if slices.Contains(kept, route.Consumer) {
			pool.movedAway.Delete(key)
		} else {
			pool.movedAway.Store(key, true)
		}
	}
}

func (k *markKeeper) logLosses(found []*marks.Loss) {
	found = slices.DeleteFunc(found, func(l *marks.Loss) bool { return !l.Missing() })
	if len(found) > 0 {
		k.pool.bus.Log.Warn().Time("since", found[0].Since).Time("until", found[0].Until).
			Msg("the handlers' database has lost the effects of other outboxes' events: run `jetmesh recover`")
	}
}
