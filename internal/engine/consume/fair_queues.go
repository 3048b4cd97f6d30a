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

	first   int // waiting deliveries that are no retries
	surplus int // of those, the ones of tenants with [tenant.surplus]
}

// A tenant is one value of the header FairBy, in one runner.
type tenant struct {
	name  string
	first []*delivery
	// retries are those of an ordered subscription, which the relay cannot give turns. They alternate with first.
	retries     []*delivery
	retryIsNext bool
	surplus     bool // the process pulls past this queue, until it is empty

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

func (t *tenant) waiting() int { return len(t.first) + len(t.retries) }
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

// change lets fn add to a tenant's queues, or set its surplus, and keeps the totals.
func (q *tenantQueues) change(t *tenant, fn func()) {
	inTurn := t.waiting() > 0
	q.count(t, -1)
	fn()
	t.surplus = t.surplus && len(t.first) > 0
	q.count(t, 1)
	if !inTurn && t.waiting() > 0 {
		q.turn = append(q.turn, t)
	}
}

func (q *tenantQueues) count(t *tenant, sign int) {
	q.first += sign * len(t.first)
	if t.surplus {
		q.surplus += sign * len(t.first)
	}
}

// changeAll lets fn remove deliveries from each tenant's queues.
func (q *tenantQueues) changeAll(fn func(*tenant)) {
	for _, t := range q.turn {
		q.change(t, func() { fn(t) })
	}
	q.turn = slices.DeleteFunc(q.turn, func(t *tenant) bool { return t.waiting() == 0 })
}

// take removes a delivery of the tenant at index i of the turn, which then goes to the end of the turn.
func (q *tenantQueues) take(i int, retry bool) (d *delivery) {
	t := q.turn[i]
	copy(q.turn[1:], q.turn[:i]) // the few tenants before it keep their places
	popFront(&q.turn)
	q.change(t, func() {
		if retry {
			d = popFront(&t.retries)
		} else {
			d = popFront(&t.first)
		}
	})
	t.retryIsNext = !retry
	if t.waiting() > 0 {
		q.turn = append(q.turn, t)
	}
	return d
}

// hurry moves the matching deliveries to the front of their tenants' queues. They then no longer count as retries.
func (q *tenantQueues) hurry(matches func(*delivery) bool) {
	q.changeAll(func(t *tenant) {
		var urgent []*delivery
		isUrgent := func(d *delivery) bool {
			if !matches(d) {
				return false
			}
			urgent = append(urgent, d)
			return true
		}
		t.retries = slices.DeleteFunc(t.retries, isUrgent)
		t.first = slices.DeleteFunc(t.first, isUrgent)
		t.first = slices.Insert(t.first, 0, urgent...)
	})
}

// insertInStreamOrder queues an unordered message. A message that was handed back gets its place again, or newer ones
// could overtake it for ever.
func (t *tenant) insertInStreamOrder(d *delivery) {
	i, sequence := len(t.first), d.pulled.sequence()
	for i > 0 && t.first[i-1].pulled.sequence() > sequence {
		i--
	}
	t.first = slices.Insert(t.first, i, d)
}
