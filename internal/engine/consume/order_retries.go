package consume

import (
	"slices"
	"strings"

	"jetmesh/mesh/event"
)

// The retries of an ordered subscription stay in the process, so the relay cannot give them turns. With FairBy the
// process does: due retries wait in a queue for each tenant, alternate with first attempts, and get at most half of the
// slots. The other half is free for the events that the relay sends in turn. The slots' mutex guards all of this.

// dueRetries holds the aggregates whose retry is due.
type dueRetries struct {
	byTenant map[string][]*aggregateQueue
	turn     []string // the keys of byTenant, the next one first
}

func (q *dueRetries) add(tenant string, ln *aggregateQueue) {
	if q.byTenant == nil {
		q.byTenant = map[string][]*aggregateQueue{}
	}
	if q.byTenant[tenant] == nil {
		q.turn = append(q.turn, tenant)
	}
	q.byTenant[tenant] = append(q.byTenant[tenant], ln)
}

// take removes the first aggregate of the tenant at index i of the turn.
func (q *dueRetries) take(i int) *aggregateQueue {
	tenant := q.turn[i]
	copy(q.turn[1:], q.turn[:i]) // the few tenants before it keep their places
	popFront(&q.turn)
	queue := q.byTenant[tenant]
	ln := popFront(&queue)
	if len(queue) == 0 {
		delete(q.byTenant, tenant)
		return ln
	}
	q.byTenant[tenant] = queue
	q.turn = append(q.turn, tenant)
	return ln
}

// extract removes the aggregates whose first message matches, and returns them.
func (q *dueRetries) extract(matches func(*orderedMsg) bool) (found []*aggregateQueue) {
	for _, tenant := range q.turn {
		q.byTenant[tenant] = slices.DeleteFunc(q.byTenant[tenant], func(ln *aggregateQueue) bool {
			match := len(ln.queue) > 0 && matches(ln.queue[0])
			if match {
				found = append(found, ln)
			}
			return match
		})
		if len(q.byTenant[tenant]) == 0 {
			delete(q.byTenant, tenant)
		}
	}
	q.turn = slices.DeleteFunc(q.turn, func(tenant string) bool { return q.byTenant[tenant] == nil })
	return found
}

// retrySlots counts the slots that retries from [dueRetries] have.
type retrySlots struct {
	taken     int
	unstarted int  // of those, the retries that wait for their record, a permit, a connection or a batch
	wentLast  bool // a retry got the latest slot

	byTenant map[string]int // taken, for each tenant that has a slot
}

func (r *retrySlots) enter(tenant string) {
	if r.byTenant == nil {
		r.byTenant = map[string]int{}
	}
	r.byTenant[tenant]++
	r.taken++
	r.unstarted++
}

// tenantOf ignores the case of the header's name, as the relay does.
func (s *Subscription) tenantOf(e *event.Event) string {
	for name, value := range e.Headers {
		if strings.EqualFold(name, s.FairBy) {
			return value
		}
	}
	return ""
}

func (s *slots) hasDueRetriesLocked() bool {
	return s.r.order != nil && len(s.r.order.lanes.due.turn) > 0
}

// mayStartRetryLocked reports whether a due retry may have a free slot. Few may wait in their slots, because a first
// attempt would have to wait behind them.
func (s *slots) mayStartRetryLocked() bool {
	slots := s.r.sub.Concurrency
	if permits := s.r.sub.Limit.Concurrency; permits > 0 {
		slots = min(slots, permits)
	}
	share := max(slots/2, 1)
	hasRoom := s.retries.taken < share && s.retries.unstarted < s.fairAheadLocked()
	return hasRoom && s.hasDueRetriesLocked() && s.nextRetryTenantLocked() >= 0
}

// nextRetryTenantLocked returns the index in the turn of the tenant whose retry is next, or -1. While first attempts
// wait, a tenant's retries get only one slot, because a quiet tenant's event may be behind those that wait.
func (s *slots) nextRetryTenantLocked() int {
	return slices.IndexFunc(s.r.order.lanes.due.turn, func(tenant string) bool {
		return len(s.waiting) == 0 || s.retries.byTenant[tenant] == 0
	})
}

// nextLocked takes the delivery whose turn it is. One must be waiting, or a retry must be allowed to start.
func (s *slots) nextLocked() *delivery {
	retry := s.mayStartRetryLocked() && (len(s.waiting) == 0 || !s.retries.wentLast)
	s.retries.wentLast = retry
	if !retry {
		return popFront(&s.waiting)
	}
	ln := s.r.order.lanes.due.take(s.nextRetryTenantLocked())
	return &delivery{r: s.r, lane: ln, inRetrySlot: true}
}

// leaveRetrySlotLocked stops counting a delivery in [retrySlots], if it was counted.
func (s *slots) leaveRetrySlotLocked(d *delivery) {
	if !d.inRetrySlot {
		return
	}
	d.inRetrySlot = false
	s.retries.taken--
	tenant := d.ordered.tenant
	s.retries.byTenant[tenant]--
	if s.retries.byTenant[tenant] == 0 {
		delete(s.retries.byTenant, tenant)
	}
	if !d.counted {
		s.retries.unstarted--
	}
}
