package consume

import (
	"context"

	"jetmesh/mesh/meshtype"
)

// admit performs every wait before a handler starts: the event must be due, the subscription's [meshtype.Limit] must
// allow the start, a transactional handler must have its connection, and the subscription must not be paused. The pause is
// checked last, because it may begin during any wait. If admit returns false, the message needs no further work.
func (d *delivery) admit(ctx context.Context) bool {
	if !d.due(ctx) || d.passOver(ctx) || d.returnIfHeld(ctx) {
		return false
	}
	admit := d.awaitLimit
	if d.meta.NumDelivered > 1 {
		admit = d.recordStart
	}
	if !admit(ctx) {
		return false
	}
	if !d.connect(ctx) || d.r.gate.closed(ctx) {
		d.connection.release()
		d.undoStart(ctx)
		d.putBack(ctx)
		return false
	}
	return true
}

// due reports whether the event's next attempt is due. It reads the failure record if an earlier attempt or an operator
// may have written one.
func (d *delivery) due(ctx context.Context) bool {
	first := d.meta.NumDelivered == 1 && d.event.Generation == 0 && !d.republished() && !d.maybeSentBefore()
	if first && !d.r.pool.decided.MayHave(d.r.sub.Name, d.event.ID) && !d.r.failedIDs.mayHaveRecord(d.event.ID, d.interruptions) {
		return true
	}
	var loaded bool
	d.askNATS(func() { loaded = d.loadRecord(ctx) })
	if !loaded {
		return false
	}
	d.replayInPlace()
	return !d.applyRecord(ctx)
}

// replayInPlace runs an operator's replay on the buffered message that blocks an ordered aggregate. The replay's own
// message cannot run first, because it is queued behind the aggregate's later events. When its turn comes, it finds the
// result in the failure record. With HoldOnFailure this is not needed, because the outbox keeps the order.
func (d *delivery) replayInPlace() {
	h, rec := d.ordered, d.record
	if h == nil || rec == nil || d.r.sub.HoldOnFailure || rec.Generation <= d.event.Generation {
		return
	}
	if rec.Status == meshtype.RecordReplaying || rec.Generation == h.replay {
		d.event.Generation = rec.Generation
		d.event.Failures = 0
		d.event.LastAttempt = 0
		h.replay = rec.Generation
	}
}

// awaitLimit waits for a permit if the subscription has a [meshtype.Limit] and a handler for the event.
func (d *delivery) awaitLimit(ctx context.Context) bool {
	if d.r.limiter == nil {
		return true
	}
	if _, handled := d.r.sub.Handler(&d.event); !handled {
		return true
	}
	d.permit = d.r.limiter.acquire(ctx, d.startedAt)
	if d.permit == nil {
		d.putBack(ctx)
		return false
	}
	// The failure record may have changed during the wait. A redelivery detects that when it records its start.
	if d.meta.NumDelivered > 1 && !d.r.pool.decided.MayHave(d.r.sub.Name, d.event.ID) {
		return true
	}
	return d.due(ctx)
}

// releasePermit ends the delivery's share of the [meshtype.Limit], if it has one.
func (d *delivery) releasePermit() {
	if d.permit != nil {
		d.r.limiter.release(d.permit)
		d.permit = nil
	}
}

// putBack returns a message whose handler did not start. An ordered message stays ahead of its aggregate's later
// events.
func (d *delivery) putBack(ctx context.Context) {
	d.finish(ctx, settlement{answer: nakAfter(0)})
}
