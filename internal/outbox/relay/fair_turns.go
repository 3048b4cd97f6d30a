package relay

import (
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"jetmesh/internal/outbox/line"
)

// turns holds the seqs of one consumer's waiting rows, in a queue for each tenant. A turn serves each tenant once.
// Tenants that begin to wait during a turn alternate with the others, so a quiet tenant does not wait for the turn's end.
type turns struct {
	byTenant map[string]*tenantQueue
	size     int
	retries  map[int64]bool // the seqs in all queues' retries

	current, next, newcomers []*tenantQueue // not served yet in this turn; served; and new
	newcomerIsNext           bool

	// aggregates keeps the waiting rows of an ordered aggregate in one queue, whichever tenants they name. Aggregates
	// whose hashes collide merely share a queue.
	aggregates map[uint64]lastRow
}

type tenantQueue struct {
	tenant string
	seqs   []int64 // sorted

	// retries are the rows that are due again, in the order in which they were found. They alternate with seqs, since a
	// postponed event may be waiting for a later one.
	retries     []int64
	retryIsNext bool
}

// size is never 0 while the queue is in turns.
func (q *tenantQueue) size() int { return len(q.seqs) + len(q.retries) }

func (q *tenantQueue) take() int64 {
	from := &q.seqs
	if len(q.seqs) == 0 || q.retryIsNext && len(q.retries) > 0 {
		from = &q.retries
	}
	q.retryIsNext = from == &q.seqs
	seq := (*from)[0]
	*from = (*from)[1:]
	return seq
}

func (q *tenantQueue) has(seq int64) bool {
	_, found := slices.BinarySearch(q.seqs, seq)
	return found
}

// A lastRow is an aggregate's latest waiting row.
type lastRow struct {
	queue *tenantQueue
	seq   int64
}

// maxTenantName bounds memory. Tenants whose names begin with the same bytes share a queue.
const maxTenantName = 128

var hashSeed = maphash.MakeSeed()

func hashOf(key line.Key) uint64 { return maphash.Comparable(hashSeed, key) }

// queueOfAggregate returns the queue in which rows of an ordered aggregate wait, or nil.
func (t *turns) queueOfAggregate(key line.Key) *tenantQueue {
	if last, known := t.aggregates[hashOf(key)]; known && last.queue.has(last.seq) {
		return last.queue
	}
	return nil
}

// add queues a row, unless it is queued already.
func (t *turns) add(it *item, tenant string, ordered bool) {
	t.prepare()
	q, last := t.queueOfAggregate(it.line()), it.seq
	if q == nil {
		q = t.queueOfTenant(tenant)
	} else {
		last = max(last, t.aggregates[hashOf(it.line())].seq)
	}
	if ordered {
		t.aggregates[hashOf(it.line())] = lastRow{q, last}
	}
	if i, found := slices.BinarySearch(q.seqs, it.seq); !found {
		q.seqs = slices.Insert(q.seqs, i, it.seq)
		t.size++
	}
}

// hasRoomForRetry reports whether a tenant may queue another retry. One tenant can use up limit, but not the reserve.
func (t *turns) hasRoomForRetry(tenant string, limit int) bool {
	q := t.byTenant[clipTenant(tenant)]
	if q == nil && len(t.byTenant) >= maxFairTenants {
		return false
	}
	if q == nil || len(q.retries) < shortQueue {
		limit += retryReserve
	}
	return len(t.retries) < limit
}

// addRetry queues a row that is due again, unless it is queued already.
func (t *turns) addRetry(seq int64, tenant string) {
	if t.retries[seq] {
		return
	}
	t.prepare()
	q := t.queueOfTenant(tenant)
	q.retries = append(q.retries, seq)
	t.retries[seq] = true
	t.size++
}

func (t *turns) prepare() {
	if t.size == 0 {
		*t = turns{byTenant: map[string]*tenantQueue{}, retries: map[int64]bool{}, aggregates: map[uint64]lastRow{}}
	}
}

// unsent counts the rows that are no retries.
func (t *turns) unsent() int { return t.size - len(t.retries) }

func clipTenant(tenant string) string { return tenant[:min(len(tenant), maxTenantName)] }

func (t *turns) queueOfTenant(tenant string) *tenantQueue {
	tenant = clipTenant(tenant)
	q := t.byTenant[tenant]
	if q == nil {
		q = &tenantQueue{tenant: strings.Clone(tenant)} // the original shares its memory with all headers of the row
		t.byTenant[q.tenant] = q
		t.newcomers = append(t.newcomers, q)
	}
	return q
}

// take removes up to n seqs, from one tenant after another.
func (t *turns) take(n int, leavesOut func(*tenantQueue) bool) (seqs []int64) {
	for leftOut := 0; len(seqs) < n && t.size > 0 && leftOut < 2*len(t.byTenant); {
		q := t.nextQueue()
		if leavesOut(q) {
			leftOut++
		} else {
			seq := q.take()
			seqs = append(seqs, seq)
			delete(t.retries, seq)
			leftOut = 0
			t.size--
		}
		if q.size() > 0 {
			t.next = append(t.next, q)
		} else {
			delete(t.byTenant, q.tenant)
		}
	}
	if t.size == 0 {
		*t = turns{} // maps do not shrink
	}
	return seqs
}

func (t *turns) nextQueue() *tenantQueue {
	if len(t.current) == 0 {
		t.current = append(t.newcomers, t.next...)
		t.newcomers, t.next = nil, nil
	}
	from := &t.current
	if t.newcomerIsNext && len(t.newcomers) > 0 {
		from = &t.newcomers
	}
	t.newcomerIsNext = from == &t.current
	q := (*from)[0]
	*from = (*from)[1:]
	return q
}

// release forgets an aggregate whose last waiting row was taken.
func (t *turns) release(it *item) {
	if hash := hashOf(it.line()); t.aggregates[hash].seq == it.seq {
		delete(t.aggregates, hash)
	}
}

// lowest leaves out retries.
func (t *turns) lowest() int64 {
	lowest := int64(math.MaxInt64)
	for _, q := range t.byTenant {
		if len(q.seqs) > 0 {
			lowest = min(lowest, q.seqs[0])
		}
	}
	return lowest
}
