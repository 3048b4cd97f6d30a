package relay

import (
	"context"
	"slices"
	"sync"

	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
)

// A stream delivers in order, so the relay must choose between tenants before it publishes. For a fair consumer it
// keeps only a short window of undelivered messages in the stream. The other rows stay pending, and their seqs wait in
// memory, in one queue for each tenant. To the reader a queued row is as good as sent.
//
// A fair owner's retries and postponed events wait in their rows, and join their tenant's queue when they are due.
//
// The queues are only a cache of the table. Whenever a consumer's waiting rows are read again, as in a new session or
// after a lost message, its queues are dropped and that read refills them. If they are full, further rows wait in the
// table as those of a lagging owner do, and enter the queues in seq order. Retries have a bound of their own.

// fairness holds the lanes of the fair consumers.
type fairness struct {
	*session
	routes    *routes
	publisher *publisher
	topics    *topics

	watching     context.Context
	stopWatching context.CancelFunc
	watchers     sync.WaitGroup

	mu      sync.Mutex            // guards the lanes' fields too
	lanes   map[string]*lane      // by consumer; only the reader changes the map
	unacked map[string]unackedRow // by event id; see [tenantBound]

	roster rosterCache
}

// A lane is the state of one fair consumer.
type lane struct {
	consumer string
	turns    turns
	window   window
	lag      lagRoom
	bound    tenantBound
	full     bool         // the queues have reached a bound, and have not shrunk by a tenth since
	watch    retry.Signal // asks for a look at the pacer's durables
}

const (
	maxFairTenants = 50_000
	shortQueue     = 100 // a tenant with no more waiting rows is always served

	// retryReserve is the room beyond MaxFairEvents for the retries of tenants that have few of them queued.
	retryReserve = 1000 * shortQueue
)

func (s *session) newFairness(ctx context.Context, routes *routes, p *publisher, t *topics) *fairness {
	f := &fairness{session: s, routes: routes, publisher: p, topics: t, lanes: map[string]*lane{}, unacked: map[string]unackedRow{}}
	f.watching, f.stopWatching = context.WithCancel(ctx)
	return f
}

func (f *fairness) stop() {
	f.stopWatching()
	f.watchers.Wait()
}

// A placement says what becomes of a row that is to be published.
type placement int

const (
	sendNow placement = iota
	queued
	overflows // the queues are full
)

// place queues a row of a fair consumer, unless it is its turn at once. With mustQueue, it never is.
func (f *fairness) place(it *item, mustQueue bool) placement {
	p, fair := f.routes.pacerOf(it.event.Consumer)
	if !fair {
		return sendNow
	}
	ordered := f.routes.inOrder(it.event.Consumer)
	f.mu.Lock()
	defer f.mu.Unlock()
	l, tenant := f.laneOf(it.event.Consumer), p.tenantOf(it)
	l.window.routed = p.isRouter()
	hadItsTurn := it.tracked != "" && it.tracked != store.StatusPending && it.tracked != store.TrackHeld
	unconcerned := tenant == "" && p.fairBy == "" // webhooks without tenants have not asked for turns
	switch {
	case l.full && !it.leadsLine:
		return overflows
	case (hadItsTurn || unconcerned) && l.turns.queueOfAggregate(it.line()) == nil:
		return sendNow
	case !mustQueue && l.turns.size == 0 && l.window.room() > 0 && !l.excludes(tenant, 0):
		f.sent(l, it, tenant)
		return sendNow
	}
	l.turns.add(it, tenant, ordered)
	l.full = l.turns.unsent() >= f.tuning.MaxFairEvents || len(l.turns.byTenant) >= maxFairTenants
	l.watch.Send()
	return queued
}

// queueRetry queues a due redelivery to a fair owner, and reports whether the row is one. If the queues have no room, the
// row waits in the table for a later scan.
func (f *fairness) queueRetry(it *item) bool {
	p, _ := f.routes.pacerOf(it.event.Consumer)
	if p.fairBy == "" || it.tracked != store.TrackRedeliver {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.laneOf(it.event.Consumer)
	l.window.routed = p.isRouter()
	tenant := p.tenantOf(it)
	if l.turns.hasRoomForRetry(tenant, f.tuning.MaxFairEvents) {
		l.turns.addRetry(it.seq, tenant)
		l.watch.Send()
	}
	return true
}

// isQueued reports whether a row of a line waits for its turn. seq may be that of a retry.
func (f *fairness) isQueued(key line.Key, seq int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.lanes[key.Consumer]
	return l != nil && (l.turns.retries[seq] || l.turns.queueOfAggregate(key) != nil)
}

func (f *fairness) hasQueues(consumer string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.lanes[consumer]
	return l != nil && l.turns.size > 0
}

// giveBackTurn stops counting a row that has had its turn, but got no message of its own.
func (f *fairness) giveBackTurn(it *item) {
	if it.tenant == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unacked[it.event.ID].item == it {
		f.removeUnacked(it.event.ID)
	}
}

// withoutQueuedRetries removes the seqs that wait for their turn. Every scan finds their rows again.
func (f *fairness) withoutQueuedRetries(seqs []int64) []int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.lanes {
		if len(l.turns.retries) > 0 {
			seqs = slices.DeleteFunc(seqs, func(seq int64) bool { return l.turns.retries[seq] })
		}
	}
	return seqs
}

func (f *fairness) laneOf(consumer string) *lane {
	l := f.lanes[consumer]
	if l == nil {
		l = &lane{consumer: consumer, watch: retry.NewSignal()}
		f.lanes[consumer] = l
		f.watchers.Go(func() { f.watch(f.watching, l) })
	}
	return l
}

// sent puts a row in the window. It asks for a look early, so that light traffic never finds the window full.
func (f *fairness) sent(l *lane, it *item, tenant string) {
	it.tenant = keyOf(l.consumer, tenant)
	l.lag.add(it.tenant)
	f.addUnacked(l, it)
	l.window.add(it)
	if l.window.room() <= len(l.window.undelivered) {
		l.watch.Send()
	}
}

// leavesOut returns the function that tells which tenants must miss their turn, for one call of [turns.take].
func (l *lane) leavesOut() func(*tenantQueue) bool {
	taken := map[*tenantQueue]int{}
	return func(q *tenantQueue) bool {
		if l.window.resting && q.size() > shortQueue || l.excludes(q.tenant, taken[q]) {
			return true
		}
		taken[q]++
		return false
	}
}

// excludes reports whether a tenant has too many unacked messages, with those that are about to be sent.
func (l *lane) excludes(tenant string, unsent int) bool {
	key := keyOf(l.consumer, tenant)
	return l.lag.excludes(key) || l.bound.excludes(key, unsent)
}

func (f *fairness) isFull(consumer string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.lanes[consumer]
	return l != nil && l.full
}

// take removes up to limit seqs from a lane's queues, as far as its window has room.
func (f *fairness) take(l *lane, limit int) []int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	l.window.dropUnsent()
	seqs := l.turns.take(min(l.window.room(), limit), l.leavesOut())
	l.full = l.full && (10*l.turns.unsent() > 9*f.tuning.MaxFairEvents || 10*len(l.turns.byTenant) > 9*maxFairTenants)
	return seqs
}

// placeNew is [fairness.place] for a row that the reader has just found. It reports whether the row must wait.
func (r *reader) placeNew(it *item) bool {
	place := r.fair.place(it, false)
	if place != sendNow {
		r.lines.doubt(it.event.Consumer)
	}
	if place == overflows && it.seq <= r.cursor {
		r.pass(it)
		r.waiting[it.event.Consumer] = r.passed[it.event.Consumer] - 1
	}
	return place != sendNow
}

// dropQueues forgets a consumer's queues, so that the next read of its waiting rows finds their rows again.
func (r *reader) dropQueues(consumer string) {
	r.fair.mu.Lock()
	defer r.fair.mu.Unlock()
	l := r.fair.lanes[consumer]
	if l == nil || l.turns.size == 0 {
		return
	}
	from := min(l.turns.lowest(), r.cursor+1)
	if first, ok := r.passed[consumer]; !ok || from < first {
		r.passed[consumer] = from
	}
	l.turns = turns{}
	l.full = false
}

// serveTurns publishes the queued rows whose turn has come, and reports whether there were any.
func (r *reader) serveTurns(ctx context.Context) (served bool, err error) {
	for consumer, l := range r.fair.lanes {
		if !r.routes.accepts(consumer) {
			continue
		}
		seqs := r.fair.take(l, r.readLimit())
		served = served || len(seqs) > 0
		slices.Sort(seqs)
		for len(seqs) > 0 {
			items, more, err := r.query(ctx, rowsBySeq, seqs)
			if err != nil {
				return false, err
			}
			read := len(seqs)
			if more {
				read, _ = slices.BinarySearch(seqs, items[len(items)-1].seq+1)
			}
			seqs = seqs[read:]
			if err := r.send(ctx, r.admitTurns(l, items)); err != nil {
				return false, err
			}
		}
	}
	return served, nil
}

// admitTurns returns the rows that still need a publish, and may have it now.
func (r *reader) admitTurns(l *lane, items []*item) (due []*item) {
	for _, it := range items {
		switch {
		case !it.publishable || !it.due:
		case r.routes.admit(it.event.Consumer, len(it.event.Payload)):
			it.waitedItsTurn = true
			due = append(due, it)
		case it.tracked == store.TrackRedeliver: // the next scan finds it again
		default:
			r.pass(it)
		}
	}
	r.fair.mu.Lock()
	defer r.fair.mu.Unlock()
	for _, it := range items {
		l.turns.release(it)
	}
	p, _ := r.routes.pacerOf(l.consumer)
	for _, it := range due {
		r.fair.sent(l, it, p.tenantOf(it))
	}
	return due
}
