//go:build full

package consume

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/engine/expiry"
	"jetmesh/mesh/meshtype"
)

// A fairOrder is the lease holder of a fair, ordered subscription. It gives out slots, but runs no handler.
type fairOrder struct {
	*order
	seq uint64
}

func newFairOrder(t *testing.T) *fairOrder {
	r := newRunner(newPool(t), &Subscription{Name: "orders", Concurrency: 7, Ordered: true, FairBy: "tenant"}) // one slot is kept for quiet tenants
	r.gate.notPausedAt(time.Hour)
	r.order.tenure = t.Context()
	r.order.leaseDeadline = expiry.After(time.Now(), time.Hour)
	return &fairOrder{order: r.order}
}

// buffer adds an event that has failed so many times.
func (o *fairOrder) buffer(id, tenant, aggregate string, tries int) *orderedMsg {
	o.seq++
	h := &orderedMsg{o: o.order, seq: o.seq, id: id, tenant: tenant, key: aggregateKey{"order", aggregate}, tries: tries}
	o.lanes.add(h)
	return h
}

func (o *fairOrder) queue(id, tenant string, tries int) {
	h := o.buffer(id, tenant, id, tries)
	o.promoteLocked(o.lanes.byKey[h.key])
}

// start fills the free slots, and returns the events that have got one so far. Their handlers hang.
func (o *fairOrder) start() (ids []string) {
	s := &o.r.slots
	s.workers.waking = true // so that no worker takes the tasks
	s.fillSlotsLocked(o.tenure)
	for len(s.workers.tasks) > 0 {
		d := popFront(&s.workers.tasks).d
		d.noteStart()
		ids = append(ids, d.ordered.id)
	}
	return ids
}

func TestHangingRetryLeavesOtherTenantsTheirSlots(t *testing.T) {
	t.Parallel()
	o := newFairOrder(t)
	o.queue("a1", "a", 1)
	o.start()
	for _, id := range []string{"a2", "b1", "b2", "c1", "d1"} {
		o.queue(id, id[:1], 1)
	}
	for n := range 10 {
		o.queue(fmt.Sprint("new", n), "flood", 0)
	}
	if got, want := o.start(), []string{"b1", "c1", "new0", "new1", "new2"}; !slices.Equal(got, want) {
		t.Fatalf("the free slots went to %v, want %v", got, want)
	}

	// The tenant a gets a slot again once its retry has ended.
	s := &o.r.slots
	s.leaveShareLocked(o.lanes.byKey[aggregateKey{"order", "a1"}].current.delivery)
	s.busy--
	if got, want := o.start(), []string{"a2"}; !slices.Equal(got, want) {
		t.Errorf("the freed slot went to %v, want %v", got, want)
	}
}

func TestDecisionPassesItsTenantsDueRetries(t *testing.T) {
	t.Parallel()
	o := newFairOrder(t)
	for n := range 10 {
		o.queue(fmt.Sprint("retry", n), "a", 1)
	}
	o.queue("due", "a", 1)
	o.queue("alone", "b", 1)
	later := o.buffer("later", "a", "later", 1)
	later.due = time.Now().Add(time.Hour)
	o.promoteLocked(o.lanes.byKey[later.key])

	decided := []string{"due", "alone", "later"}
	for _, id := range decided {
		skip := &meshtype.Record{Subscription: "orders", EventID: id, Generation: 1, Status: meshtype.RecordSkipped}
		if err := o.r.ledger.Decide(t.Context(), skip, 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := o.r.pool.decided.Load(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	got := o.start()
	slices.Sort(got)
	if want := []string{"alone", "due", "later", "retry0", "retry1", "retry2"}; !slices.Equal(got, want) {
		t.Errorf("the slots went to %v, want %v", got, want)
	}
}

func TestFollowersOfDueRetriesAreCounted(t *testing.T) {
	t.Parallel()
	o := newFairOrder(t)
	o.queue("failed", "a", 1)
	o.buffer("second", "a", "failed", 0)
	o.buffer("third", "a", "failed", 0)
	if got, want := o.followersLocked(), map[string]int{"failed": 2}; !maps.Equal(got, want) {
		t.Errorf("the followers are %v, want %v", got, want)
	}
}
