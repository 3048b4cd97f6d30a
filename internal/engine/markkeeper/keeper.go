package markkeeper

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/retry"
	"jetmesh/mesh/event"
)

const (
	raiseInterval   = 2 * time.Second  // between raises while handlers succeed
	compareInterval = 30 * time.Second // between comparisons while idle; also the longest pause after an error
	markTimeout     = 10 * time.Second
	lastMarkTimeout = 2 * time.Second // of the raise at shutdown

	warnAfterRefusals = 6 // about a minute, in which a deploy may still migrate
)

// A Handler is one route of a subscription.
type Handler struct {
	Subscription, Consumer, EventType string

	Tap bool
	DB  sibling.Database // nil unless the handler is transactional
}

// Keepers has a keeper for each database of a process.
type Keepers struct {
	bus        *bus.Bus
	handlers   []Handler
	all        []*keeper
	byDatabase map[sibling.Database]*keeper // clients of the same database share a keeper
	movedAway  sync.Map                     // has the readerKey of each consumer that another subscription owns now
}

// A keeper keeps the mark of one database, for all subscriptions of the process.
type keeper struct {
	keepers *Keepers
	mark    marks.Keeper

	mu    sync.Mutex
	first map[workKey]uint64 // the lowest stream sequence that has succeeded since the last raise

	// Only sync uses these.
	keyless  map[readerKey]bool // since the last raise, a handler has written an event without an idempotency key
	refusals int                // failures for a missing function or grant
}

// A readerKey identifies a [marks.Reader].
type readerKey struct{ subscription, consumer string }

// A workKey stands for the events that a reader gets from one outbox.
type workKey struct {
	reader readerKey
	source string
}

// New returns the keepers for all handlers of a process. A database that is a single connection gets no keeper, because
// the handlers take turns on it, and it may be a test's transaction.
func New(b *bus.Bus, store marks.Store, handlers []Handler) *Keepers {
	ks := &Keepers{bus: b, handlers: handlers, byDatabase: map[sibling.Database]*keeper{}}
	byIdentity := map[any]*keeper{}
	for _, h := range handlers {
		if h.DB == nil || h.DB.Shared() {
			continue
		}
		id := h.DB.Identity()
		if byIdentity[id] == nil {
			byIdentity[id] = &keeper{
				keepers: ks, mark: marks.Keeper{Store: store, DB: h.DB}, first: map[workKey]uint64{}, keyless: map[readerKey]bool{},
			}
			ks.all = append(ks.all, byIdentity[id])
		}
		ks.byDatabase[h.DB] = byIdentity[id]
	}
	return ks
}

// Start runs the keepers once started is closed. Call stop after the last handler has returned.
func (ks *Keepers) Start(ctx context.Context, started <-chan struct{}) (stop func()) {
	ctx, cancel := ks.bus.UntilClosed(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	for _, k := range ks.all {
		running.Go(func() { k.run(ctx, started) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// NoteSuccess records that a handler has succeeded with the event at stream sequence seq. db is as in [Handler].
func (ks *Keepers) NoteSuccess(db sibling.Database, subscription string, e *event.Event, seq uint64) {
	k := ks.byDatabase[db]
	if k == nil || e.Source == "" {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.noteLocked(workKey{readerKey{subscription, e.Consumer}, e.Source}, seq)
}

// NoteConsumers records which consumers a subscription has now. The keepers stop reporting those that an operator has
// moved to another subscription.
func (ks *Keepers) NoteConsumers(subscription string, consumers []string) {
	for _, h := range ks.handlers {
		if h.Subscription != subscription || h.DB == nil {
			continue
		}
		key := readerKey{subscription, h.Consumer}
		if slices.Contains(consumers, h.Consumer) {
			ks.movedAway.Delete(key)
		} else {
			ks.movedAway.Store(key, true)
		}
	}
}

func (k *keeper) noteLocked(key workKey, seq uint64) {
	if first, known := k.first[key]; !known || seq < first {
		k.first[key] = seq
	}
}

func (k *keeper) hasWork() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.first) > 0
}

func (k *keeper) run(ctx context.Context, started <-chan struct{}) {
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
	if k.hasWork() && k.keepers.bus.Conn.IsConnected() {
		k.sync(context.WithoutCancel(ctx), lastMarkTimeout)
	}
}

// sync compares and raises the mark. If that fails, it keeps the work for the next time.
func (k *keeper) sync(ctx context.Context, timeout time.Duration) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	k.mu.Lock()
	first := k.first
	k.first = map[workKey]uint64{}
	k.mu.Unlock()

	found, err := k.mark.Sync(ctx, k.describe(first))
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

// logFailure warns once of a missing function or grant (SQLSTATE class 42), which needs an operator. It logs other errors
// at debug level, because the handlers report an outage themselves.
func (k *keeper) logFailure(err error) {
	var refusal interface{ SQLState() string }
	if errors.As(err, &refusal) && strings.HasPrefix(refusal.SQLState(), "42") {
		k.refusals++
	}
	if k.refusals == warnAfterRefusals {
		k.refusals++
		k.keepers.bus.Log.Warn().Err(err).Msg("a restore of the handlers' database would go unnoticed: run `jetmesh migrate up` and `migrate grants` there")
		return
	}
	k.keepers.bus.Log.Debug().Err(err).Msg("cannot raise the mark of the handlers' database, retrying")
}

// describe lists the readers that run on the database, with their work.
func (k *keeper) describe(first map[workKey]uint64) (work []marks.Work) {
	readers := map[readerKey]*marks.Work{}
	usesDatabase := map[readerKey]bool{}
	for _, h := range k.keepers.handlers {
		key := readerKey{h.Subscription, h.Consumer}
		if readers[key] == nil {
			reader := marks.Reader{Subscription: h.Subscription, Consumer: h.Consumer, Tap: h.Tap, Types: map[string]bool{}}
			readers[key] = &marks.Work{Reader: reader, First: map[string]uint64{}}
		}
		// Count the handlers of other keepers too, since two pools may lead to the same database.
		readers[key].Types[h.EventType] = h.DB != nil
		if k.keepers.byDatabase[h.DB] == k {
			usesDatabase[key] = true
			k.keyless[key] = h.DB.TakeWroteKeyless() || k.keyless[key]
		}
	}
	for key, seq := range first {
		readers[key.reader].First[key.source] = seq
	}
	for key, w := range readers {
		w.Keyless = k.keyless[key]
		_, moved := k.keepers.movedAway.Load(key)
		if usesDatabase[key] && !moved {
			work = append(work, *w)
		}
	}
	return work
}

func (k *keeper) logLosses(found []*marks.Loss) {
	found = slices.DeleteFunc(found, func(l *marks.Loss) bool { return !l.Missing() })
	if len(found) > 0 {
		k.keepers.bus.Log.Warn().Time("since", found[0].Since).Time("until", found[0].Until).
			Msg("the handlers' database has lost the effects of other outboxes' events: run `jetmesh recover`")
	}
}
