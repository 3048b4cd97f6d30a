package consume

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// tenantQueues holds the deliveries that wait for a slot, in a queue for each tenant. Without FairBy there is one tenant.
// The slots' mutex guards it and its tenants.
type tenantQueues struct {
	byName map[string]*tenant
	turn   []*tenant // those with waiting deliveries, the next one first

	all     int // waiting deliveries
	surplus int // of those, the ones of tenants with [tenant.surplus]
}

// A tenant is one value of the header FairBy, in one runner.
type tenant struct {
	name    string
	waiting []*delivery
	surplus bool // the process pulls past this queue, until it is empty

	slots, abandoned int
	hasSlowCall      bool // when the runner last looked
	slowFailures     int  // in a row
	failedAt         time.Time
	failing          atomic.Bool // isFailing, for a [poolShare], which lacks the slots' mutex
	slowness         slowness    // of its calls that held a connection of a [poolShare]
}

// maxTenantName bounds memory. As in the relay, tenants whose names begin with the same bytes share a queue.
const maxTenantName = 128

// tenantOf ignores the case of the header's name, as the relay does.
func (s *Subscription) tenantOf(header nats.Header) string {
	if s.FairBy == "" {
		return ""
	}
	for name, values := range header {
		if len(values) > 0 && strings.EqualFold(name, s.FairBy) {
			return values[0][:min(len(values[0]), maxTenantName)]
		}
	}
	return ""
}

func (t *tenant) running() int { return t.slots + t.abandoned }

func (q *tenantQueues) isEmpty() bool { return len(q.turn) == 0 }

func (q *tenantQueues) tenant(name string) *tenant {
	t := q.byName[name]
	if t == nil {
		if q.byName == nil {
			q.byName = map[string]*tenant{}
		}
		t = &tenant{name: strings.Clone(name)} // the original shares its memory with all headers of the message
		q.byName[t.name] = t
	}
	return t
}

// change lets fn add to a tenant's queue, or set its surplus, and keeps the totals.
func (q *tenantQueues) change(t *tenant, fn func()) {
	inTurn := len(t.waiting) > 0
	q.count(t, -1)
	fn()
	t.surplus = t.surplus && len(t.waiting) > 0
	q.count(t, 1)
	if !inTurn && len(t.waiting) > 0 {
		q.turn = append(q.turn, t)
	}
}

func (q *tenantQueues) count(t *tenant, sign int) {
	q.all += sign * len(t.waiting)
	if t.surplus {
		q.surplus += sign * len(t.waiting)
	}
}

// changeAll lets fn remove deliveries from each tenant's queue.
func (q *tenantQueues) changeAll(fn func(*tenant)) {
	for _, t := range q.turn {
		q.change(t, func() { fn(t) })
	}
	q.turn = slices.DeleteFunc(q.turn, func(t *tenant) bool { return len(t.waiting) == 0 })
}

// take removes a delivery of the tenant at index i of the turn, which then goes to the end of the turn.
func (q *tenantQueues) take(i int) (d *delivery) {
	t := q.turn[i]
	copy(q.turn[1:], q.turn[:i]) // the few tenants before it keep their places
	popFront(&q.turn)
	q.change(t, func() { d = popFront(&t.waiting) })
	if len(t.waiting) > 0 {
		q.turn = append(q.turn, t)
	}
	return d
}

// insertInStreamOrder queues a message. A message that was handed back gets its place again, or newer ones
// could overtake it for ever.
func (t *tenant) insertInStreamOrder(d *delivery) {
	i, sequence := len(t.waiting), d.meta.Sequence.Stream
	for i > 0 && t.waiting[i-1].meta.Sequence.Stream > sequence {
		i--
	}
	t.waiting = slices.Insert(t.waiting, i, d)
}
