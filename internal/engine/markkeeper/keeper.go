package markkeeper

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

const (
	raiseInterval   = 2 * time.Second  // between raises while handlers succeed
	compareInterval = 30 * time.Second // between comparisons while idle; also the longest pause after an error
	markTimeout     = 10 * time.Second
	lastMarkTimeout = 2 * time.Second // of the raise at shutdown

	warnAfterRefusals = 6 // about a minute, in which a deploy may still migrate

	maxEffects = 100_000 // that a keeper remembers between two raises
)

// A Handler is one route of a subscription.
type Handler struct {
	Subscription, Consumer, EventType string

	NotedFor string             // see [marks.Reader]
	DB       handlerdb.Database // nil unless the handler is transactional
}

// Keepers has a keeper for each database of a process.
type Keepers struct {
	bus        *bus.Bus
	store      marks.Store
	handlers   []Handler
	all        []*keeper
	byDatabase map[handlerdb.Database]*keeper // clients of the same database share a keeper
	movedAway  sync.Map                       // has the readerKey of each consumer that another subscription owns now
	canWait    sync.Map                       // has the name of each subscription that waits for a repair's approval

	changed func(subscription string) // it has begun or ceased to wait
	reading slowlock.Mutex            // keeps an older state from replacing a newer one
	repairs atomic.Pointer[Repairs]
}

// A keeper keeps the mark of one database, for all subscriptions of the process.
type keeper struct {
	keepers *Keepers
	mark    marks.Keeper

	wake   retry.Signal
	timers marks.Progress // reading guards it

	mu       sync.Mutex
	unmarked unmarked
	standing marks.Standing
	sessions map[string]bool // the connections on which the mark was compared
	doubts   int             // counts the comparisons on connections that have called for a sync
	answered int             // how many of them a sync has answered
	failing  bool            // the last ones got no answer, so connections compare nothing until a sync succeeds
	heard    int64           // the highest counter of a loss that another process has found
	unnoted  unnoted

	// Only sync uses these.
	keyless  map[readerKey]bool // since the last raise, a handler has written an event without an idempotency key
	refusals int                // failures for a missing function or grant
}

// unmarked is the work since the last raise.
type unmarked struct {
	first   map[workKey]uint64 // the lowest stream sequence that has succeeded
	effects map[readerKey][]marks.Effect
	count   int  // of the effects, listed or not
	suspect bool // see [marks.Work]
}

func newUnmarked() unmarked {
	return unmarked{first: map[workKey]uint64{}, effects: map[readerKey][]marks.Effect{}}
}

func (u *unmarked) noteSuccess(key workKey, seq uint64) {
	if first, known := u.first[key]; !known || seq < first {
		u.first[key] = seq
	}
}

func (u *unmarked) noteEffect(reader readerKey, e marks.Effect) {
	u.count++
	if u.count <= maxEffects {
		u.effects[reader] = append(u.effects[reader], e)
	}
}

// add adds later work.
func (u *unmarked) add(later unmarked) {
	for key, seq := range later.first {
		u.noteSuccess(key, seq)
	}
	count := u.count + later.count
	for reader, effects := range later.effects {
		for _, e := range effects {
			u.noteEffect(reader, e)
		}
	}
	u.count = count
	u.suspect = u.suspect || later.suspect
}

// A readerKey identifies a [marks.Reader].
type readerKey struct{ subscription, consumer string }

// A workKey stands for the events that a reader gets from one outbox.
type workKey struct {
	reader readerKey
	source string
}

// New returns the keepers for all handlers of a process. A database that is a single connection gets no keeper, because
// the handlers take turns on it, and it may be a test's transaction. changed is called when a subscription begins or ceases
// to wait.
func New(b *bus.Bus, store marks.Store, handlers []Handler, changed func(subscription string)) *Keepers {
	ks := &Keepers{bus: b, store: store, handlers: handlers, byDatabase: map[handlerdb.Database]*keeper{}, changed: changed}
	ks.repairs.Store(new(Repairs))
	byIdentity := map[any]*keeper{}
	for _, h := range handlers {
		if h.DB == nil || h.DB.Shared() {
			continue
		}
		id := h.DB.Identity()
		if byIdentity[id] == nil {
			byIdentity[id] = &keeper{
				keepers: ks, mark: marks.Keeper{Store: store, DB: h.DB, Process: marks.NewProcess(b.Instance)}, wake: retry.NewSignal(),
				unmarked: newUnmarked(), sessions: map[string]bool{}, keyless: map[readerKey]bool{},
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
func (ks *Keepers) NoteSuccess(db handlerdb.Database, subscription string, e *mesh.Event, seq uint64) {
	k := ks.byDatabase[db]
	if k == nil || e.Source == "" {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unmarked.noteSuccess(workKey{readerKey{subscription, e.Consumer}, e.Source}, seq)
}

// NoteEffect records that a handler, which has run for some time, has committed or found a note under a key.
func (ks *Keepers) NoteEffect(db handlerdb.Database, subscription string, e *mesh.Event, key string, found bool, ran time.Duration) {
	k := ks.byDatabase[db]
	if k == nil || e.Source == "" {
		return
	}
	now := ks.bus.Now()
	effect := marks.Effect{NoteKey: marks.NoteKey{Type: e.Type, Key: key}, Source: e.Source, Began: now.Add(-ran), Ended: now, Found: found}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unmarked.noteEffect(readerKey{subscription, e.Consumer}, effect)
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

func (k *keeper) hasWork() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.unmarked.first)+k.unmarked.count > 0
}

func (k *keeper) run(ctx context.Context, started <-chan struct{}) {
	k.awaitStart(ctx, started)
	var comparedAt time.Time
	for failures := 0; ctx.Err() == nil; {
		if k.answerDoubts(ctx) {
			comparedAt = time.Now()
			failures = 0
		} else if failures > 0 || k.hasWork() || k.mark.KeepsLosses() || time.Since(comparedAt) >= compareInterval {
			comparedAt = time.Now()
			failures++
			if k.sync(ctx, markTimeout) {
				failures = 0
			}
		}
		pause := retry.Delay(max(failures, 1), raiseInterval, compareInterval)
		if k.hasWork() && k.refusals == 0 { // only this process can name those effects after a failover
			pause = min(pause, raiseInterval)
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-time.After(pause):
		}
	}
	k.leave(context.WithoutCancel(ctx))
}

// awaitStart answers doubts meanwhile, since one subscription may wait long for an operator's command.
func (k *keeper) awaitStart(ctx context.Context, started <-chan struct{}) {
	for {
		select {
		case <-started:
			return
		case <-ctx.Done():
			return
		case <-k.wake:
			k.answerDoubts(ctx)
		}
	}
}

// leave marks the last work. If that fails, the process stays among those that a change of server may concern.
func (k *keeper) leave(ctx context.Context) {
	if !k.keepers.bus.Conn.IsConnected() {
		return
	}
	if k.hasWork() || k.mark.KeepsLosses() {
		k.sync(ctx, lastMarkTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, lastMarkTimeout)
	defer cancel()
	if err := k.mark.Leave(ctx, k.hasWork()); err != nil {
		k.logFailure(err)
	}
}

// sync compares and raises the mark. If that fails, it keeps the work for the next time.
func (k *keeper) sync(ctx context.Context, timeout time.Duration) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	k.mu.Lock()
	work := k.unmarked
	k.unmarked = newUnmarked()
	k.mu.Unlock()

	found, err := k.mark.Sync(ctx, k.describe(work))
	k.logLosses(found)
	if err == nil {
		clear(k.keyless)
		err = k.listUnnoted(ctx)
	} else {
		k.mu.Lock()
		work.add(k.unmarked)
		k.unmarked = work
		k.mu.Unlock()
	}
	if err == nil {
		k.refusals = 0
		return k.publishStanding(ctx)
	}
	k.logFailure(err)
	if k.mark.Standing().HasLostMoreThan(k.standing) { // only this goroutine writes k.standing
		k.publishStanding(ctx)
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
func (k *keeper) describe(u unmarked) (work []marks.Work) {
	readers := map[readerKey]*marks.Work{}
	usesDatabase := map[readerKey]bool{}
	for _, h := range k.keepers.handlers {
		key := readerKey{h.Subscription, h.Consumer}
		if readers[key] == nil {
			reader := marks.Reader{Subscription: h.Subscription, Consumer: h.Consumer, NotedFor: h.NotedFor, Types: map[string]bool{}}
			readers[key] = &marks.Work{Reader: reader, First: map[string]uint64{}}
		}
		// Count the handlers of other keepers too, since two pools may lead to the same database.
		readers[key].Types[h.EventType] = h.DB != nil
		if k.keepers.byDatabase[h.DB] == k {
			usesDatabase[key] = true
			k.keyless[key] = h.DB.TakeWroteKeyless() || k.keyless[key]
		}
	}
	for key, seq := range u.first {
		readers[key.reader].First[key.source] = seq
	}
	for key, w := range readers {
		w.Keyless = k.keyless[key]
		w.Effects = u.effects[key]
		w.Suspect = u.suspect
		w.Unlisted = u.count > maxEffects
		w.CanWait = k.keepers.CanWait(key.subscription)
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
			Msg("the handlers' database has lost the effects of events: run `jetmesh recover`")
	}
}
