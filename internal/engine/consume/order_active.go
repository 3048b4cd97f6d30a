package consume

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/mesh/event"
)

// holdsLeaseLocked reports whether this process still holds the lease. If the lease has expired, it also cancels the
// handlers.
func (o *order) holdsLeaseLocked() bool {
	if o.tenure == nil || o.tenure.Err() != nil {
		return false
	}
	if o.leaseDeadline.Passed() {
		o.endTenure()
		return false
	}
	return true
}

// take buffers a delivered message in its aggregate's queue.
func (o *order) take(handlers context.Context, msg *nats.Msg) {
	interruptions := o.r.interruptions()
	meta, err := metadataOf(msg)
	if err != nil {
		o.r.log.Error().Err(err).Msg("message without JetStream metadata")
		return
	}
	h := &orderedMsg{
		streamCreated: o.r.streamCreatedAt(), incarnation: o.r.recall.Incarnation(),
		o: o, seq: meta.Sequence.Stream, interruptions: interruptions,
		subject: msg.Subject, header: msg.Header, data: msg.Data, size: messageMemory(msg), loaded: true, readAt: time.Now(),
	}
	h.arrival.Store(&latestDelivery{reply: msg.Reply, meta: meta})
	e, err := event.ParseMessage(h.header, h.data)
	if err == nil {
		h.id = e.ID
		h.tenant = o.r.sub.tenantOf(h.header)
		h.key = aggregateKey{e.AggregateType, e.AggregateID}
	} else {
		h.key = aggregateKey{"", fmt.Sprintf("message %d", h.seq)}
	}
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	o.r.slots.prefetch.arrived(h.size, time.Now())
	if len(o.r.sub.Topics) > 0 && err == nil {
		o.watchSourcesLocked(&e)
	}
	switch {
	case o.r.slots.stopped:
		if err := h.Nak(); err != nil {
			o.r.log.Debug().Err(err).Msg("cannot hand the message back to NATS")
		}
		return
	case o.tenure == nil || o.tenure.Err() != nil:
		return // the server redelivers the message to the next lease holder
	}
	if last := o.lastDelivery; o.arrive(meta, time.Now()) {
		o.r.log.Info().Uint64("delivery", meta.Sequence.Consumer).Uint64("last_delivery", last).Msg("deliveries are missing, asking for them again")
		o.r.slots.signalFreed()
	}
	known := o.lanes.bySeq[h.seq]
	if known != nil && known.id != h.id { // the stream has lost its latest messages, and issues their sequences again
		o.restartLocked(fmt.Errorf("message %d is now another event", h.seq))
		return
	}
	if known != nil {
		known.arrival.Store(h.arrival.Load()) // a redelivery of a buffered message: ack it under the new reply subject
		return
	}
	o.promoteLocked(o.admitLocked(h))
	o.r.slots.startLocked(handlers)
}

// promoteLocked queues an aggregate for a handler slot. If the aggregate's first message waits for a retry that is not
// due yet, it schedules that retry instead. It does nothing during a takeover or while the aggregate is being handled.
func (o *order) promoteLocked(ln *aggregateQueue) {
	if ln == nil || o.tenure == nil || o.takeover != nil || ln.ready || ln.current != nil || o.running[ln.key] > 0 {
		return
	}
	if len(ln.queue) == 0 {
		o.lanes.dropIfEmpty(ln)
		return
	}
	if h := ln.queue[0]; h.due.After(time.Now()) {
		o.lanes.wait(h)
		o.wakeRetries()
		return
	}
	ln.ready = true
	h, d := ln.queue[0], &delivery{r: o.r, lane: ln}
	o.r.slots.queueLocked(d, h.tenant, h.tries > 0 && o.r.sub.FairBy != "")
	if d.share.tenant.surplus && o.r.slots.waiting.surplus > o.r.sub.nearWindow() {
		o.lanes.unload(h)
	}
}

// assignNextLocked assigns the aggregate's first message to a delivery that has got a handler slot, and returns the
// handler's context. It returns nil if the aggregate has nothing to start.
func (o *order) assignNextLocked(d *delivery) context.Context {
	h := o.lanes.next(d.lane, time.Now())
	if h == nil {
		o.promoteLocked(d.lane)
		return nil
	}
	d.msg = h
	d.ordered = h
	d.startedAt = time.Now()
	d.interruptions = h.interruptions
	d.streamCreated = h.streamCreated
	d.incarnation = h.incarnation
	h.delivery = d
	o.r.slots.keepAliveLocked(d)
	o.running[h.key]++
	return o.tenure
}

// mayCall checks, just before a handler starts, that this process still holds the message and the lease.
func (o *order) mayCall(d *delivery) bool {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	return d.ordered.delivery == d && o.lanes.bySeq[d.ordered.seq] == d.ordered && o.holdsLeaseLocked()
}

// handlerEndedLocked records that a handler's goroutine has ended. passed means that the handler succeeded or that the
// event was passed over. The aggregate's next event may then start without waiting for the ack.
func (o *order) handlerEndedLocked(d *delivery, passed bool) {
	o.running[d.ordered.key]--
	if o.running[d.ordered.key] <= 0 {
		delete(o.running, d.ordered.key)
	}
	if passed && d.ordered.delivery == d && o.lanes.bySeq[d.ordered.seq] == d.ordered {
		if o.r.sub.HoldOnFailure && !d.passedOver {
			o.successes.add(d.ordered.id)
		}
		d.ordered.succeeded = true
		o.lanes.unload(d.ordered)
		o.lanes.unblock(d.ordered)
	}
	o.promoteLocked(o.lanes.byKey[d.ordered.key])
}

// scheduleRetry keeps a message for another attempt after delay. It returns false if the message is no longer buffered.
func (o *order) scheduleRetry(h *orderedMsg, delay time.Duration) bool {
	interruptions := o.r.interruptions()
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	if o.lanes.bySeq[h.seq] != h {
		return false
	}
	o.lanes.unload(h)
	h.interruptions = interruptions
	h.delivery = nil
	h.succeeded = false
	h.tries++
	h.due = time.Now().Add(delay)
	o.lanes.unblock(h)
	o.promoteLocked(o.lanes.enqueue(h))
	o.wakeRetries()
	return true
}

// forgetLocked removes a delivery's message from its aggregate's queue, unless the message waits for another attempt.
func (o *order) forgetLocked(d *delivery) {
	if d.ordered == nil || d.ordered.delivery != d {
		return
	}
	o.promoteLocked(o.lanes.remove(d.ordered))
	if o.tenure != nil {
		o.r.slots.startLocked(o.tenure)
	}
}

func (o *order) wakeRetries() {
	trySend(o.wake, struct{}{})
}

// startDueRetries starts waiting events when they are due.
func (o *order) startDueRetries(ctx context.Context) {
	for ctx.Err() == nil {
		o.r.slots.mu.Lock()
		next := time.Hour
		for len(o.lanes.waiting) > 0 {
			h := o.lanes.waiting[0]
			next = time.Until(h.due)
			if next > 0 {
				break
			}
			o.lanes.stopWaiting(h)
			o.promoteLocked(o.lanes.byKey[h.key])
			next = time.Hour
		}
		if o.tenure != nil {
			o.r.slots.startLocked(o.tenure)
		}
		o.r.slots.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-o.wake:
		case <-time.After(next):
		}
	}
}

// wakeDecided ends the retry delay of each event that an operator has replayed or skipped, so that the event reads its
// failure record at once. It also goes ahead of its tenant's other events.
func (o *order) wakeDecided() {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	decided := func(h *orderedMsg) bool { return o.r.pool.decided.Has(o.r.sub.Name, h.id) }
	var now []*orderedMsg
	for _, h := range o.lanes.waiting {
		if decided(h) {
			now = append(now, h)
		}
	}
	for _, h := range now {
		o.lanes.stopWaiting(h)
		h.due = time.Time{}
		o.promoteLocked(o.lanes.byKey[h.key])
	}
	if o.r.sub.FairBy != "" {
		o.r.slots.waiting.hurry(func(d *delivery) bool { return len(d.lane.queue) > 0 && decided(d.lane.queue[0]) })
	}
	o.wakeRetries()
}

// beat sends heartbeats for the buffered messages while this process holds the lease.
func (o *order) beat() {
	o.r.slots.mu.Lock()
	var list []*orderedMsg
	if o.holdsLeaseLocked() {
		list = o.lanes.inOrder()
	}
	o.r.slots.mu.Unlock()
	for _, h := range list {
		if err := h.InProgress(); err != nil {
			o.r.log.Debug().Err(err).Msg("cannot send a heartbeat")
			return
		}
	}
}

// followersLocked counts the events that wait behind each failed event, by the failed event's id.
func (o *order) followersLocked() map[string]int {
	waiting := map[string]int{}
	for _, d := range o.r.heartbeats.list() { // include failed events whose next attempt is running
		if h := d.ordered; h != nil && h.delivery == d && h.tries > 0 && h.id != "" && o.lanes.byKey[h.key] != nil {
			waiting[h.id] = len(o.lanes.byKey[h.key].queue)
		}
	}
	for _, h := range o.lanes.waiting {
		if len(waiting) == maxBlockedAggregates {
			break
		}
		if ln := o.lanes.byKey[h.key]; ln != nil && h.id != "" {
			waiting[h.id] = len(ln.queue) - 1
		}
	}
	for _, t := range o.r.slots.waiting.turn {
		for _, d := range t.retries {
			ln := d.lane
			if len(waiting) >= maxBlockedAggregates {
				return waiting
			}
			if len(ln.queue) > 0 && ln.queue[0].id != "" {
				waiting[ln.queue[0].id] = len(ln.queue) - 1
			}
		}
	}
	return waiting
}
