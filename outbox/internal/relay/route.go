package relay

import (
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/mesh"
)

// routes are the durables that take events from the stream, as the server told of them last, see lookout.
// The rows of a consumer without a durable wait in the table, and so do those of an owner that lags too
// far behind: one absent consumer never fills the stream for the others.
type routes struct {
	maxLag       uint64
	lagShare     lagShare
	claimTimeout time.Duration

	mu               sync.Mutex
	owners           map[string]*owner // by consumer
	tapped           map[string]bool   // the set of tapped consumers that no subscription owns or has claimed
	durables         map[string]*owner // by durable
	all              []mesh.Durable    // as listed last
	ordered          map[string]bool   // by consumer; kept when its owner goes
	appeared         []string          // consumers whose waiting rows may go since the last call of takeAppeared
	missing          map[string]bool   // consumers whose rows wait, and that nobody takes
	lastSeqAtListing uint64            // the stream's last message when durables were listed

	unowned unownedConsumers
}

// An owner is the durable that owns a consumer.
type owner struct {
	durable       mesh.Durable
	refreshedAt   time.Time // when the server told of the durable
	initialCredit int64     // room that it had then
	credit        int64     // messages it may still get before that is asked again; 0: it is closed
	byteCredit    int64     // likewise
	lagging       bool      // it had no room when that was asked
	floors        []floorSample
}

// newOwner builds an owner from a durable's current state.
func (t *routes) newOwner(d mesh.Durable) (o *owner, lagsNow bool) {
	before, room := t.durables[d.Name], t.creditOf(d)
	o = &owner{durable: d, refreshedAt: time.Now(), initialCredit: room, credit: room, byteCredit: t.lagShare.bytes - int64(float64(d.Lag())*t.lagShare.avgMsgBytes), lagging: room == 0, floors: floorsOf(before, d, t.claimTimeout)}
	return o, o.lagging && (before == nil || !before.lagging)
}

// floorSample is how far an owner had answered everything at some time, by this process's monotonic clock.
type floorSample struct {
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
	if o := t.owners[consumer]; o != nil {
		return o.credit > 0 && !t.heldLocked(consumer)
	}
	return t.tapped[consumer]
}

// accepting lists the consumers whose owner takes events now, and those that only taps take.
func (t *routes) accepting() (owned, tapped []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer := range t.owners {
		if t.acceptsLocked(consumer) {
			owned = append(owned, consumer)
		}
	}
	return owned, slices.Collect(maps.Keys(t.tapped))
}

// admit is takes for one event of so many bytes that is then published; not while older rows of the consumer are about to be read.
func (t *routes) admit(consumer string, bytes int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[consumer]
	switch {
	case slices.Contains(t.appeared, consumer):
		return false
	case o == nil:
		if !t.tapped[consumer] {
			t.addMissing(consumer)
		}
		return t.tapped[consumer]
	case o.credit == 0, t.heldLocked(consumer):
		return false
	default:
		o.credit--
		if o.byteCredit -= int64(bytes); o.byteCredit <= 0 && t.lagShare.bytes > 0 {
			o.credit = 0
		}
		return true
	}
}

// maxMissing bounds the consumers that are known to be missing: an outbox can name any number.
const maxMissing = 1000

func (t *routes) addMissing(consumer string) {
	if t.missing == nil {
		t.missing = map[string]bool{}
	}
	if len(t.missing) < maxMissing {
		t.missing[consumer] = true
	}
}

// seedMissing notes whose rows have waited since before the session.
func (t *routes) seedMissing(waiting []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, consumer := range waiting {
		if t.owners[consumer] == nil && !t.tapped[consumer] {
			t.addMissing(consumer)
		}
	}
}

// rereadOrdered has the waiting rows of all ordered consumers read again: rows are to be published once more, and younger ones
// must not overtake them.
func (t *routes) rereadOrdered() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for consumer, o := range t.owners {
		if o.durable.Ordered && o.credit > 0 && !slices.Contains(t.appeared, consumer) {
			t.appeared = append(t.appeared, consumer)
		}
	}
}

// rereadWaiting has the waiting rows of consumers read again: there are more of them than were read.
func (t *routes) rereadWaiting(consumers []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, consumer := range consumers {
		if t.acceptsLocked(consumer) && !slices.Contains(t.appeared, consumer) {
			t.appeared = append(t.appeared, consumer)
		}
	}
}

// inOrder reports whether the owner of a consumer keeps the order of its aggregates, or did when it was listed last: a
// listing may lack it for a moment.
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

// withTaps lists the consumers that taps take, beside an owner or without one.
func (t *routes) withTaps() (consumers []string) {
	for _, tap := range t.taps() {
		consumers = append(consumers, tap.Consumers...)
	}
	slices.Sort(consumers)
	return slices.Compact(consumers)
}

// takeAppeared returns the consumers whose events are taken again since the last call.
func (t *routes) takeAppeared() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.appeared
	t.appeared = nil
	return a
}

// agedAckFloor is the sequence up to which a consumer's owner had answered everything a claim timeout ago; 0 while
// that is not known.
func (t *routes) agedAckFloor(consumer string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.owners[consumer]
	if o == nil || len(o.floors) == 0 || time.Since(o.floors[0].at) < t.claimTimeout {
		return 0
	}
	return o.floors[0].floor
}

// ackFloor is the sequence up to which a consumer's owner has answered everything; 0 if there is no owner.
func (t *routes) ackFloor(consumer string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.owners[consumer]; o != nil {
		return o.durable.AckFloor
	}
	return 0
}

// idle reports whether an owner had answered everything below a sequence when durables were listed.
func (t *routes) idle(d mesh.Durable, below uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return d.Lag() == 0 && below <= t.lastSeqAtListing+1
}

// list returns the durables listed last, and the consumers that have taps only.
func (t *routes) list() (owners []mesh.Durable, tapped []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.durables {
		owners = append(owners, o.durable)
	}
	return owners, slices.Collect(maps.Keys(t.tapped))
}

// taps returns the taps' durables listed last.
func (t *routes) taps() (taps []mesh.Durable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.all {
		if d.Kind == mesh.KindTap {
			taps = append(taps, d)
		}
	}
	return taps
}

// withUnanswered adds to a listing the last known state of durables that do not answer now: they are not gone.
func (t *routes) withUnanswered(list []mesh.Durable, unanswered []string) []mesh.Durable {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []mesh.Durable // first, so that what was listed now counts
	for _, d := range t.all {
		if slices.Contains(unanswered, d.Name) {
			all = append(all, d)
		}
	}
	return append(all, list...)
}

// set takes over a listing, with the consumers among those tapped that an owner has claimed. It reports whether rows
// that waited may go, and which owners lag that did not before.
func (t *routes) set(list []mesh.Durable, upTo uint64, claimed map[string]bool) (news bool, lagging []mesh.Durable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ordered == nil {
		t.ordered = map[string]bool{}
	}
	owners, tapped, durables := map[string]*owner{}, map[string]bool{}, map[string]*owner{}
	for _, d := range list {
		if d.Kind != mesh.KindOwner {
			continue
		}
		o, lagsNow := t.newOwner(d)
		if lagsNow {
			lagging = append(lagging, d)
		}
		durables[d.Name] = o
		for _, consumer := range d.Consumers {
			owners[consumer] = o
			t.ordered[consumer] = d.Ordered
		}
	}
	for consumer, o := range owners {
		delete(t.missing, consumer)
		if t.owners != nil && t.owners[consumer] == nil { // rows for the owner alone have waited, even where taps took the others
			t.rereadLocked(consumer, 0)
		}
		if o.credit > 0 && (!t.acceptsLocked(consumer) || t.tapped[consumer]) {
			t.appeared = append(t.appeared, consumer)
		}
	}
	for _, consumer := range tappedOnly(list) {
		if claimed[consumer] {
			continue
		}
		tapped[consumer] = true
		delete(t.missing, consumer)
		if !t.acceptsLocked(consumer) {
			t.appeared = append(t.appeared, consumer)
		}
	}
	t.owners, t.tapped, t.durables, t.all, t.lastSeqAtListing = owners, tapped, durables, list, upTo
	return len(t.appeared) > 0, lagging
}

// stale lists the owners whose state needs a refresh: closed owners, and owners that have received messages and are either
// short of room or were last read maxDurableAge ago.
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

// update copies the server's state of one durable, if only its position has changed. Its result is as for set.
func (t *routes) update(d mesh.Durable) (same, news, lags bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.all, func(known mesh.Durable) bool { return known.Name == d.Name }); i >= 0 {
		t.all[i] = d
	}
	if d.Kind == mesh.KindTap {
		return true, false, false
	}
	before := t.durables[d.Name]
	if before == nil || before.durable.Ordered != d.Ordered || !before.durable.Created.Equal(d.Created) || !slices.Equal(before.durable.Consumers, d.Consumers) {
		return false, false, false
	}
	o, lags := t.newOwner(d)
	opened := before.credit == 0 && o.credit > 0
	for _, consumer := range d.Consumers {
		if opened && t.owners[consumer] == before {
			t.appeared = append(t.appeared, consumer)
		}
	}
	*before = *o
	return true, opened, lags
}

// needingOwner lists up to n consumers that need an owner: first those whose rows wait, then those that only taps take.
func (t *routes) needingOwner(n int) (consumers []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, set := range []map[string]bool{t.missing, t.tapped} {
		for consumer := range set { // in another order each time
			if len(consumers) == n {
				return consumers
			}
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}
