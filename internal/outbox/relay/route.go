package relay

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/meshtype"
)

// routes is the relay's cached view of the durables on the events stream; routeWatcher refreshes it. Rows wait in the
// table if their consumer has no durable or its owner lags too far, so one absent consumer never fills the stream.
type routes struct {
	maxLag       uint64
	lagShare     lagShare
	claimTimeout time.Duration

	mu               sync.Mutex
	owners           map[string]*owner  // keyed by consumer
	ownerless        map[string]bool    // the consumers that have taps, and that no subscription owns or has claimed
	durables         map[string]*owner  // the same owners, keyed by durable name
	all              []meshtype.Durable // the latest listing of all durables
	relisted         bool               // since takeListing was called
	ordered          map[string]bool    // by consumer: whether its owner is ordered; kept when the owner disappears
	consumersToRead  []string           // consumers whose waiting rows the reader must read
	missing          map[string]bool    // consumers that have waiting rows and no durable
	lastSeqAtListing uint64             // the stream's last sequence when the durables were listed

	unowned  unownedConsumers
	repaired repairedConsumers
	pacers   atomic.Pointer[map[string]pacer] // by consumer
}

// An owner is the durable that owns a consumer.
type owner struct {
	durable       meshtype.Durable
	refreshedAt   time.Time        // when durable was fetched from the server
	initialCredit int64            // credit as granted at the latest refresh
	credit        int64            // messages that may be published before the next refresh; 0 stops publishing
	byteCredit    int64            // payload bytes that may be published before the next refresh
	lagging       bool             // the owner had too many unacked messages at the latest refresh
	floors        []ackFloorSample // earlier ack floors, oldest first; see ackFloorHistory
}

// newOwner builds an owner from a durable's current state. lagsNow reports whether the owner has just started to lag.
func (t *routes) newOwner(d meshtype.Durable) (o *owner, lagsNow bool) {
	before := t.durables[d.Name]
	room := t.creditOf(d)
	o = &owner{durable: d, refreshedAt: time.Now(), initialCredit: room, credit: room, byteCredit: t.lagShare.bytes - int64(float64(d.Lag())*t.lagShare.avgMsgBytes), lagging: room == 0, floors: ackFloorHistory(before, d, t.claimTimeout)}
	return o, o.lagging && (before == nil || !before.lagging)
}

// An ackFloorSample is an owner's ack floor at one moment of this process's monotonic clock.
type ackFloorSample struct {
	at    time.Time
	floor uint64
}

// accepts reports whether events of a consumer may be published now.
func (t *routes) accepts(consumer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.acceptsLocked(consumer)
}

func (t *routes) acceptsLocked(consumer string) bool {
	if t.stoppedLocked(consumer) {
		return false
	}
	if o := t.owners[consumer]; o != nil {
		return o.credit > 0 && !t.awaitsHandoverLocked(consumer)
	}
	return t.ownerless[consumer]
}

// accepting lists the consumers whose owner accepts events now, and those whose events are settled as unowned.
func (t *routes) accepting() (owned, ownerless []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer := range t.owners {
		if t.acceptsLocked(consumer) {
			owned = append(owned, consumer)
		}
	}
	return owned, slices.Collect(maps.Keys(t.ownerless))
}

// admit reports whether one event may be published now, and deducts it from the owner's allowance of messages and
// bytes. It refuses while older rows of the consumer are about to be read.
func (t *routes) admit(consumer string, bytes int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[consumer]
	switch {
	case slices.Contains(t.consumersToRead, consumer), t.stoppedLocked(consumer):
		return false
	case o == nil:
		if !t.ownerless[consumer] {
			t.addMissing(consumer)
		}
		return t.ownerless[consumer]
	case o.credit == 0, t.awaitsHandoverLocked(consumer):
		return false
	default:
		t.spendLocked(o, bytes)
		return true
	}
}

// spend deducts a message from the owner's allowance.
func (t *routes) spend(consumer string, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.owners[consumer]; o != nil && o.credit > 0 {
		t.spendLocked(o, bytes)
	}
}

// refund takes back what admit has deducted.
func (t *routes) refund(consumer string, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.owners[consumer]; o != nil && o.credit < o.initialCredit {
		o.credit++
		o.byteCredit += int64(bytes)
	}
}

func (t *routes) spendLocked(o *owner, bytes int) {
	o.credit--
	o.byteCredit -= int64(bytes)
	if o.byteCredit <= 0 && t.lagShare.bytes > 0 {
		o.credit = 0
	}
}

// maxMissingConsumers bounds routes.missing, because an outbox can name any number of consumers.
const maxMissingConsumers = 1000

func (t *routes) addMissing(consumer string) {
	if t.missing == nil {
		t.missing = map[string]bool{}
	}
	if len(t.missing) < maxMissingConsumers {
		t.missing[consumer] = true
	}
}

// seedMissing adds to routes.missing the consumers without a durable whose rows have waited since before the session.
func (t *routes) seedMissing(waiting []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, consumer := range waiting {
		if t.owners[consumer] == nil && !t.ownerless[consumer] {
			t.addMissing(consumer)
		}
	}
}

// rereadWaiting makes the reader read these consumers' waiting rows again, because more have been found.
func (t *routes) rereadWaiting(consumers []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, consumer := range consumers {
		if t.acceptsLocked(consumer) && !slices.Contains(t.consumersToRead, consumer) {
			t.consumersToRead = append(t.consumersToRead, consumer)
		}
	}
}

func (t *routes) hasUnorderedOwner(consumer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[consumer]
	return o != nil && !o.durable.Ordered
}

// inOrder reports whether a consumer's owner is ordered. It keeps the last known answer, because a
// listing may briefly lack the owner.
func (t *routes) inOrder(consumer string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ordered[consumer]
}

// subscription is the name of the subscription that owns a consumer, "" if none does.
func (t *routes) subscription(consumer string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.owners[consumer]; o != nil {
		return o.durable.Subscription
	}
	return ""
}

// ackWait is that of the consumer's owner, or 0.
func (t *routes) ackWait(consumer string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.owners[consumer]; o != nil {
		return o.durable.AckWait
	}
	return 0
}

// takeConsumersToRead returns and clears the list of consumers whose waiting rows must be read.
func (t *routes) takeConsumersToRead() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.consumersToRead
	t.consumersToRead = nil
	return a
}

// agedAckFloor returns the ack floor that a consumer's owner had at least a claim timeout ago, or 0 if that is not
// known yet.
func (t *routes) agedAckFloor(consumer string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[consumer]
	if o == nil || len(o.floors) == 0 || time.Since(o.floors[0].at) < t.claimTimeout {
		return 0
	}
	return o.floors[0].floor
}

// ackFloor returns the ack floor of a consumer's owner, or 0 if there is no owner.
func (t *routes) ackFloor(consumer string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.owners[consumer]; o != nil {
		return o.durable.AckFloor
	}
	return 0
}

// idle reports whether a durable had acked all its messages below a sequence at the latest listing.
func (t *routes) idle(d meshtype.Durable, below uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return d.Lag() == 0 && below <= t.lastSeqAtListing+1
}

// list returns the durables of the latest listing.
func (t *routes) list() (owners []meshtype.Durable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.durables {
		owners = append(owners, o.durable)
	}
	return owners
}

// takeListing returns the durables of the latest listing, once.
func (t *routes) takeListing() []meshtype.Durable {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.relisted {
		return nil
	}
	t.relisted = false
	return slices.Clone(t.all)
}

// withOwnersOf appends to durables the consumers' owners whose state was fetched more than maxDurableAge ago.
func (t *routes) withOwnersOf(consumers, durables []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, consumer := range consumers {
		if o := t.owners[consumer]; o != nil && time.Since(o.refreshedAt) >= maxDurableAge && !slices.Contains(durables, o.durable.Name) {
			durables = append(durables, o.durable.Name)
		}
	}
	return durables
}

// withUnanswered adds to a listing the last known state of durables that did not respond, because they still exist.
func (t *routes) withUnanswered(list []meshtype.Durable, unanswered []string) []meshtype.Durable {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []meshtype.Durable // old entries go first, so that current ones override them
	for _, d := range t.all {
		if slices.Contains(unanswered, d.Name) {
			all = append(all, d)
		}
	}
	return append(all, list...)
}

// applyListing replaces the routes with a new listing. upTo is the stream's last sequence at that listing, and ownerless
// has the consumers with taps alone. The result news reports whether waiting rows can now be published, and lagging
// lists the owners that have started to lag.
func (t *routes) applyListing(list []meshtype.Durable, upTo uint64, ownerless map[string]bool) (news bool, lagging []meshtype.Durable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	owners, durables := map[string]*owner{}, map[string]*owner{}
	for _, d := range list {
		o, lagsNow := t.newOwner(d)
		if lagsNow {
			lagging = append(lagging, d)
		}
		durables[d.Name] = o
		for _, consumer := range d.Consumers {
			owners[consumer] = o
		}
	}
	for consumer, o := range owners {
		delete(t.missing, consumer)
		// The consumer has a new owner. Reread its rows even if they have been settled as unowned, because replays
		// wait for an owner.
		if t.owners != nil && t.owners[consumer] == nil {
			t.rereadLocked(consumer, 0)
		}
		if o.credit > 0 && (!t.acceptsLocked(consumer) || t.ownerless[consumer]) {
			t.consumersToRead = append(t.consumersToRead, consumer)
		}
	}
	for consumer := range ownerless {
		delete(t.missing, consumer)
		if !t.acceptsLocked(consumer) {
			t.consumersToRead = append(t.consumersToRead, consumer)
		}
	}
	t.owners = owners
	t.ownerless = ownerless
	t.durables = durables
	t.all = list
	t.relisted = true
	t.lastSeqAtListing = upTo
	t.setOrderedLocked(list)
	t.setPacersLocked(list)
	return len(t.consumersToRead) > 0, lagging
}

// setOrderedLocked updates routes.ordered.
func (t *routes) setOrderedLocked(list []meshtype.Durable) {
	ordered := map[string]bool{}
	maps.Copy(ordered, t.ordered)
	for consumer := range t.owners {
		delete(ordered, consumer)
	}
	for _, d := range list {
		if !d.Ordered {
			continue
		}
		for _, consumer := range d.Consumers {
			ordered[consumer] = true
		}
	}
	t.ordered = ordered
}

// stale lists the owners that need a refresh: those without credit, and those that have used some credit and are either
// running short or were fetched more than maxDurableAge ago.
func (t *routes) stale() (durables []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, o := range t.durables {
		if o.credit == 0 || o.credit < o.initialCredit/2 || o.credit < o.initialCredit && (o.initialCredit > 2*int64(t.lagLimit()) || time.Since(o.refreshedAt) >= maxDurableAge) {
			durables = append(durables, name)
		}
	}
	return durables
}

// update refreshes one durable. same is false if its configuration has changed, which calls for a full listing. news
// reports whether waiting rows can now be published, and lags whether the owner has started to lag.
func (t *routes) update(d meshtype.Durable) (same, news, lags bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.all, func(known meshtype.Durable) bool { return known.Name == d.Name }); i >= 0 {
		t.all[i] = d
	}
	before := t.durables[d.Name]
	if before == nil || before.durable.Ordered != d.Ordered || before.durable.FairBy != d.FairBy || !before.durable.Created.Equal(d.Created) || !slices.Equal(before.durable.Consumers, d.Consumers) {
		return false, false, false
	}
	o, lags := t.newOwner(d)
	opened := before.credit == 0 && o.credit > 0
	for _, consumer := range d.Consumers {
		if opened && t.owners[consumer] == before {
			t.consumersToRead = append(t.consumersToRead, consumer)
		}
	}
	*before = *o
	return true, opened, lags
}

// needingOwner lists up to n consumers without an owner: first those whose rows wait, then those whose events are unowned.
func (t *routes) needingOwner(n int) (consumers []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, set := range []map[string]bool{t.missing, t.ownerless} {
		for consumer := range set { // map order is random, so every consumer gets a turn
			if len(consumers) == n {
				return consumers
			}
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}
