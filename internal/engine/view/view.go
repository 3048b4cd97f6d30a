package view

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/mirror"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
)

// A View keeps the failure records in memory, for lists and summaries. [View.Run] follows the
// bucket; every method may be called at any time and says how fresh its answer is.
type View struct {
	// OnFailedAgain, unless it is nil, is called for each record of an event that has failed since a job's decision, with
	// the record's DecisionID and <subscription>.<event id>. It must return soon, and must not use the view. Set it before
	// Run.
	OnFailedAgain func(job, key string)

	bus      *bus.Bus
	ledger   *ledger.Ledger
	registry *registry.Registry
	letters  *deadletter.Store

	mu      sync.Mutex
	mirror  *mirror.Mirror[snapshot]
	isOwner map[string]bool     // by subscription
	dead    map[string][]uint64 // sequences of dead letters by event id, the oldest first

	owners  map[string]string // subscriptions by the consumers that they own
	retries map[string]int    // each subscription's MaxRetries, by floors.Retries
}

// snapshot is the view's in-memory copy of the bucket.
type snapshot struct {
	records     map[string]*cachedRecord   // failure records, by subscription and event id
	tally       Tally                      // counts of records by group
	origins     map[subscriptionOutbox]int // number of records by subscription and outbox
	names       map[string]bool            // subscriptions that ever had a record
	others      map[string]bool            // keys that hold no record, such as leases and decisions
	failedAgain map[string]int             // number of events that failed again, by the job that replayed them
}

type cachedRecord struct {
	meshtype.Record
	revision    uint64
	fingerprint string // the id of the record's FailureGroup; computed on first use
	variant     string // the error's status codes; computed with fingerprint
}

// A subscriptionOutbox pairs a subscription with the outbox that its failed events came from.
type subscriptionOutbox struct{ subscription, source string }

func newSnapshot() *snapshot {
	return &snapshot{records: map[string]*cachedRecord{}, origins: map[subscriptionOutbox]int{}, names: map[string]bool{}, others: map[string]bool{}, failedAgain: map[string]int{}}
}

// New makes a view; it is empty and stale until [View.Run] has read the bucket.
func New(b *bus.Bus, l *ledger.Ledger, reg *registry.Registry, letters *deadletter.Store) *View {
	v := &View{
		bus: b, ledger: l, registry: reg, letters: letters,
		isOwner: map[string]bool{}, owners: map[string]string{},
		dead: map[string][]uint64{}, retries: map[string]int{},
	}
	v.mirror = mirror.New(mirror.Config[snapshot]{Lock: &v.mu, New: newSnapshot, Count: (*snapshot).count})
	return v
}

// count returns the number of messages that the bucket should hold.
func (s *snapshot) count() int { return len(s.records) + len(s.others) }

// Run keeps the view up to date until ctx ends. It retries after failures, and the view reports itself stale meanwhile.
// It returns [nats.ErrConnectionClosed] if the connection is closed permanently.
func (v *View) Run(ctx context.Context) error {
	open, stop := v.bus.UntilClosed(ctx)
	defer stop()
	v.follow(open)
	return v.bus.ClosedError(ctx, "follow failure records")
}

func (v *View) follow(ctx context.Context) {
	var followers sync.WaitGroup
	defer followers.Wait()
	followers.Go(func() { v.followDead(ctx) })
	followers.Go(func() { v.followRetries(ctx) })
	failed := func(err error) {
		bus.LogFault(v.bus.Log, err).Msg("view of failure records is stale, trying again")
	}
	var listed listing
	// Run reports a closed connection.
	_ = v.mirror.Follow(ctx, v.ledger.Source(">"), streamread.Follower{
		OnError: failed, OnMessage: v.take,
		OnCaughtUp: func(at streamread.Moment) {
			if err := v.refreshOwners(ctx, &listed); err != nil {
				if ctx.Err() == nil {
					failed(err)
				}
				return
			}
			v.mu.Lock()
			defer v.mu.Unlock()
			v.mirror.Synced(at)
		},
	})
}

func (v *View) take(msg *streamread.Message) {
	v.mu.Lock()
	defer v.mu.Unlock()
	rec := v.mirror.Target().take(msg)
	if rec != nil && v.OnFailedAgain != nil && failedSinceDecision(&rec.Record) {
		v.OnFailedAgain(rec.DecisionID, ledger.RecordKey(&rec.Record))
	}
}

// take applies one message of the bucket. It returns the new record, or nil.
func (s *snapshot) take(msg *streamread.Message) *cachedRecord {
	key := strings.Join(strings.Split(msg.Subject, ".")[2:], ".")
	s.drop(key)
	rec := &cachedRecord{revision: msg.Seq}
	if strings.Count(key, ".") != 1 || msg.Deleted() || json.Unmarshal(msg.Data, &rec.Record) != nil {
		s.others[key] = true
		return nil
	}
	delete(s.others, key)
	s.tally.Add(rec.counted())
	s.origins[subscriptionOutbox{rec.Subscription, rec.Source}]++
	s.records[key] = rec
	s.countAgain(&rec.Record, 1)
	s.names[rec.Subscription] = true
	return rec
}

// drop forgets the record under a key, if there is one.
func (s *snapshot) drop(key string) {
	old := s.records[key]
	if old == nil {
		return
	}
	s.tally.Remove(old.counted())
	if from := (subscriptionOutbox{old.Subscription, old.Source}); s.origins[from] > 1 {
		s.origins[from]--
	} else {
		delete(s.origins, from)
	}
	delete(s.records, key)
	s.countAgain(&old.Record, -1)
}

func (s *snapshot) countAgain(r *meshtype.Record, n int) {
	if !failedAgain(r) {
		return
	}
	s.failedAgain[r.DecisionID] += n
	if s.failedAgain[r.DecisionID] == 0 {
		delete(s.failedAgain, r.DecisionID)
	}
}

// FailedAgain counts the events that have failed since a job replayed them, and have had no operator decision since.
// The job is known by its [meshtype.Record].DecisionID.
func (v *View) FailedAgain(job string) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mirror.Data().failedAgain[job]
}

// Of returns an event's failure record at each subscription that has one, by name.
func (v *View) Of(eventID string) ([]meshtype.Record, meshtype.Freshness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var list []meshtype.Record
	for name := range v.mirror.Data().names {
		if r, ok := v.mirror.Data().records[name+"."+eventID]; ok {
			list = append(list, r.Record)
		}
	}
	slices.SortFunc(list, func(a, b meshtype.Record) int { return strings.Compare(a.Subscription, b.Subscription) })
	return list, v.freshness()
}

// Parked counts, by subscription, the failed events that wait in NATS for their next attempt.
func (v *View) Parked() map[string]int {
	now := v.bus.Now()
	v.mu.Lock()
	defer v.mu.Unlock()
	parked := map[string]int{}
	for _, r := range v.mirror.Data().records {
		if r.Status == meshtype.RecordFailed && !r.WaitsInOutbox && r.NextRetryAt.After(now) {
			parked[r.Subscription]++
		}
	}
	return parked
}

// An OverdueRetry is a version of a failure record whose next attempt should have run.
type OverdueRetry struct {
	Subscription, EventID string
	Revision              uint64
}

// Overdue lists the records of webhook queues whose next attempt was due before a time.
func (v *View) Overdue(before time.Time) (list []OverdueRetry) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.mirror.Data().records {
		if r.Status == meshtype.RecordFailed && !r.Exhausted && r.NextRetryAt.Before(before) && v.isQueueLocked(r.Subscription) {
			list = append(list, OverdueRetry{r.Subscription, r.EventID, r.revision})
		}
	}
	return list
}

func (v *View) freshness() meshtype.Freshness {
	return meshtype.Freshness{AsOf: v.mirror.AsOf().At, Stale: v.mirror.Stale()}
}

func recordMatches(f meshtype.RecordFilter, r *meshtype.Record) bool {
	for _, p := range [][2]string{{f.Subscription, r.Subscription}, {f.Consumer, r.Consumer}, {f.EventType, r.EventType}, {f.AggregateType, r.AggregateType},
		{f.AggregateID, r.AggregateID}, {f.IdempotencyKey, r.IdempotencyKey}, {f.TraceID, r.TraceID}, {f.Status, r.Status}} {
		if p[0] != "" && p[0] != p[1] {
			return false
		}
	}
	return (f.UpdatedFrom.IsZero() || !r.UpdatedAt.Before(f.UpdatedFrom)) && (f.UpdatedTo.IsZero() || r.UpdatedAt.Before(f.UpdatedTo))
}

// List returns one page of records, the latest change first. limit is 1 to 200; cursor comes from
// the previous page, "" for the first; the cursor returned is "" on the last page. A record that
// changes between two pages moves to the front and is not shown again.
func (v *View) List(f meshtype.RecordFilter, limit int, cursor string) (page []meshtype.Record, next string, fresh meshtype.Freshness, err error) {
	if limit < 1 || limit > 200 {
		return nil, "", meshtype.Freshness{}, check.Errorf("limit", "must be 1 to 200, not %d", limit)
	}
	below := ^uint64(0)
	if cursor != "" {
		if below, err = wire.ParseCursor("r2", f, cursor); err != nil {
			return nil, "", meshtype.Freshness{}, err
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	var found []*cachedRecord
	for _, r := range v.mirror.Data().records {
		if r.revision < below && recordMatches(f, &r.Record) && !(f.OwnersOnly && v.isQueueLocked(r.Subscription)) {
			found = append(found, r)
		}
	}
	slices.SortFunc(found, func(a, b *cachedRecord) int { return cmp.Compare(b.revision, a.revision) })
	if len(found) > limit {
		found = found[:limit]
		next = wire.CursorOf("r2", f, found[limit-1].revision)
	}
	for _, r := range found {
		page = append(page, r.Record)
	}
	return page, next, v.freshness(), nil
}

// Freshness reports how current the view's data is.
func (v *View) Freshness() meshtype.Freshness {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.freshness()
}

// IsQueue reports whether a subscription is, or last was, a webhook queue.
func (v *View) IsQueue(subscription string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.isQueueLocked(subscription)
}

func (v *View) isQueueLocked(subscription string) bool {
	return !v.isOwner[subscription] && strings.HasPrefix(subscription, hookstream.QueuePrefix)
}

// Subscriptions returns the sorted names of the subscriptions that have failure records.
func (v *View) Subscriptions() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var names []string
	for from := range v.mirror.Data().origins {
		names = append(names, from.subscription)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Forget drops the view's entries for a subscription whose records were deleted. Otherwise the view notices the
// deletion within a minute, or later where there are very many records: the server does not announce purges.
func (v *View) Forget(subscription string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range []*snapshot{v.mirror.Data(), v.mirror.Target()} {
		for key := range s.records {
			if strings.HasPrefix(key, subscription+".") {
				s.drop(key)
			}
		}
		maps.DeleteFunc(s.others, func(key string, _ bool) bool { return strings.HasPrefix(key, subscription+".") })
	}
}
