package consume

import (
	"context"
	"time"

	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/taps"
	"jetmesh/mesh"
)

// This file has the first phase of a delivery: every check and wait before its handler starts.

// prepare parses the event and reports whether to call the handler. If it returns false, the message needs no further
// work.
func (d *delivery) prepare(ctx context.Context) (call bool) {
	if !d.isCarried {
		d.r.meters.delivery(d.meta.NumDelivered)
		if err := d.parse(); err != nil {
			d.reject(ctx, err)
			return false
		}
	}
	d.attempt = d.event.LastAttempt + 1
	switch {
	case d.shouldSkip():
		d.finish(ctx, settlement{answer: (*message).Ack})
		return false
	case d.lacksRun():
		if d.due(ctx) { // which reads the attempt's number
			d.perform(ctx, new(d.returnToRow(d.attempt)))
		}
		return false
	case !d.fitsRun():
		d.putBack(ctx)
		return false
	case d.yieldToRepair(ctx):
		return false
	}
	return d.admit(ctx)
}

// admit performs every wait before a handler starts: the event must be due, the subscription's [mesh.Limit] must
// allow the start, a transactional handler must have its connection, and the subscription must not be paused. The pause is
// checked last, because it may begin during any wait. If admit returns false, the message needs no further work.
func (d *delivery) admit(ctx context.Context) bool {
	if !d.due(ctx) || d.returnIfInDoubt(ctx) {
		return false
	}
	admit := d.awaitLimit
	if d.countsStart() || d.beginsRefill() {
		admit = d.recordStart
	}
	if !admit(ctx) {
		return false
	}
	if !d.connect(ctx) || d.r.gate.closed(ctx) {
		d.connection.release()
		d.amendRecord(ctx, d.recordWithoutStart(d.r.bus.Now()))
		d.putBack(ctx)
		return false
	}
	return !d.returnIfInDoubt(ctx) // the process may have been cut off while it waited
}

// due reports whether the event's next attempt is due. It reads the failure record if an earlier attempt or an operator
// may have written one.
func (d *delivery) due(ctx context.Context) bool {
	first := d.meta.NumDelivered == 1 && d.event.Generation == 0 && !d.republished() && !d.line.returned && !d.maybeSentBefore() && d.event.Headers[taps.HeaderRecorded] == ""
	if first && !d.r.pool.decided.MayHave(d.sub.Name, d.event.ID) && !d.r.failedIDs.mayHaveRecord(d.event.ID, d.interruptions) {
		return true
	}
	var loaded bool
	d.askNATS(func() { loaded = d.loadRecord(ctx) })
	if !loaded {
		return false
	}
	d.carryFunctionOver(d.r.bus.Now())
	return !d.applyRecord(ctx)
}

// A relay that dies leaves its latest sends unrecorded. If the next relay starts after the dedupe window, their messages
// arrive again and look new. They are the first of its backlog, so only the start of a backlog is checked.
const (
	sentLateAfter    = 15 * time.Second
	lateChecksAtOnce = 10_000
	lateChecksRate   = 20 // a second
)

// maybeSentBefore reports whether a message may repeat one that NATS no longer remembers.
func (d *delivery) maybeSentBefore() bool {
	return d.meta.Timestamp.Sub(d.event.Time) > sentLateAfter && d.r.lateChecks.Allow()
}

// askNATS runs a request that must precede the delivery's handler. A fair process pulls on meanwhile. The delivery keeps
// no other from starting, and a slow NATS would otherwise set the pace.
func (d *delivery) askNATS(request func()) {
	if d.sub.FairBy != "" {
		d.r.slots.addAskingNATS(1)
		defer d.r.slots.addAskingNATS(-1)
	}
	request()
}

// loadRecord reads the event's failure record into d.record. If NATS has lost the record, d keeps the copy that it read
// before. If ctx ends first, loadRecord forgets the delivery and returns false.
func (d *delivery) loadRecord(ctx context.Context) bool {
	ok := d.r.pool.retryUntilDone(ctx, "read failure record", func() error {
		record, revision, err := d.r.ledger.Record(ctx, d.sub.Name, d.event.ID)
		if err != nil {
			return err
		}
		d.revision = revision
		if record != nil || d.record == nil {
			d.record = record
		}
		return nil
	})
	if !ok {
		d.r.slots.forget(d)
	}
	return ok
}

// applyRecord answers the message without running the handler if the failure record already decides the result, and
// then returns true. It returns false if the next attempt is due.
func (d *delivery) applyRecord(ctx context.Context) bool {
	p := d.byRecord(d.r.bus.Now())
	d.perform(ctx, &p)
	return p.answer != noAnswer
}

// After crashLoopStarts starts without an outcome, an event's handler is assumed to kill its process. After
// crashSuspectStarts such starts the event is only a suspect, because it may just have run at the same time as the
// event that caused the crashes. A runner runs one suspect at a time.
const (
	crashSuspectStarts = 2
	crashLoopStarts    = 5
)

// recordStart records in the failure record that the event's handler starts.
func (d *delivery) recordStart(ctx context.Context) bool {
	for {
		rec := d.currentRecord(d.r.bus.Now())
		if rec.Starts >= functionCrashStarts && d.functionIsDue() {
			d.settle(ctx, functionCrash())
			return false
		}
		if rec.Starts >= crashLoopStarts {
			f := invoke.Failed(mesh.CodeCrashLoop, "the handler was started %d times and never finished: it seems to kill its process", rec.Starts+1)
			f.Permanent = true
			d.settle(ctx, f)
			return false
		}
		if (rec.Starts >= crashSuspectStarts || d.startsAsSuspect()) && !d.r.suspects.awaitTurn(ctx, d) {
			return false
		}
		if !d.awaitLimit(ctx) {
			return false
		}
		rec = d.currentRecord(d.r.bus.Now())
		if d.countsStart() {
			rec.Starts++
		}
		var result storeResult
		d.askNATS(func() { result = d.storeRecord(ctx, rec) })
		switch result {
		case notStored:
			d.r.slots.forget(d)
			return false
		case storeDone:
			return true
		case storeFull:
			// The bucket is full, so the start cannot be recorded. An event without a failure record may run anyway:
			// its delivery count is an upper bound on its starts.
			if d.record == nil && d.meta.NumDelivered <= crashLoopStarts {
				return true
			}
			delay := max(d.sub.Backoff.Delay(int(d.meta.NumDelivered)), ledger.UsageCheckInterval)
			d.finish(ctx, settlement{answer: nakAfter(delay)})
			return false
		}
		d.releasePermit() // an event suspected of crashes must not use up the Limit while it waits to run
		if !d.loadRecord(ctx) {
			return false
		}
		d.carryFunctionOver(d.r.bus.Now())
		if d.applyRecord(ctx) {
			return false
		}
	}
}

// awaitLimit waits for a permit if the subscription has a [mesh.Limit] and a handler for the event.
func (d *delivery) awaitLimit(ctx context.Context) bool {
	if d.r.limiter == nil {
		return true
	}
	if _, handled := d.sub.Handler(&d.event); !handled {
		return true
	}
	d.permit = d.r.limiter.Acquire(ctx, d.r.stopping, d.startedAt)
	if d.permit == nil {
		d.putBack(ctx)
		return false
	}
	// The failure record may have changed during the wait. A redelivery detects that when it records its start.
	if d.meta.NumDelivered > 1 && !d.r.pool.decided.MayHave(d.sub.Name, d.event.ID) {
		return true
	}
	return d.due(ctx)
}

// releasePermit ends the delivery's share of the [mesh.Limit], if it has one.
func (d *delivery) releasePermit() {
	if d.permit != nil {
		d.r.limiter.Release(d.permit)
		d.permit = nil
	}
}

// connect waits until the event's batch is ready and the handler has its database connection, if the handler needs
// either. Heartbeats keep the message alive during the wait, and the attempt and its Timeout begin afterwards. connect
// returns false if the wait was cancelled or overtaken by a decision. The caller must then put the message back.
func (d *delivery) connect(handlers context.Context) bool {
	if d.sub.database(&d.event) == nil && d.r.gatherer == nil {
		return true
	}
	ctx, cancel := context.WithCancel(d.event.TraceContext(handlers))
	w := &connectionWait{d: d, began: time.Now(), decided: d.r.pool.decided.Has(d.sub.Name, d.event.ID), cancel: cancel}
	if d.r.gatherer == nil {
		w.checkSoon()
		d.connection = connection{d.sub.gated(d.sub.route(&d.event), caller{d.share.tenant, &d.abandoned}).Acquire(ctx), w}
	} else {
		w.seat = d.joinBatch(ctx)
		w.checkSoon()
		w.seat.Await(ctx)
		d.connection = connection{w.seat, w}
	}
	slow := w.end()
	if slow && d.permit != nil && w.seat == nil { // after an outage, each process has a handler that is about to start
		d.r.limiter.StartAgain(ctx, d.permit, time.Since(w.began))
	}
	got := ctx.Err() == nil
	d.starved = slow && !got
	if slow && got {
		d.r.starvation.gotConnection()
	}
	return got && !w.missedDecision(ctx)
}

// joinBatch adds the event to a batch, and returns its seat in that batch. An event whose handler takes single events
// gets a batch of its own, so that its call counts against [Batches].Calls too.
func (d *delivery) joinBatch(ctx context.Context) *gather.Seat {
	sub := d.sub
	route := d.sub.route(&d.event)
	r := gather.Request{
		Key: route, Size: sub.Batches.Size, Wait: sub.Batches.Wait,
		Database: sub.gated(route, caller{}), Position: d.meta.Sequence.Stream, Owner: d,
	}
	switch {
	case !sub.Batches.Routes[route] || d.runsAlone() || d.functionIsDue():
		r.Key = d
		r.Size = 1
	case d.half != nil:
		r.Key = d.half
		r.Size = d.half.Size
	case d.suffix() != "": // the batch's own context has it too
		r.Key = [2]any{route, d.suffix()}
	}
	seat := d.r.gatherer.Join(ctx, r)
	if d.isFollowed() { // the later event cannot join the batch, so waiting would only slow down the aggregate
		seat.Hurry()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seat = seat
	return seat
}

// putBack returns a message whose handler did not start.
func (d *delivery) putBack(ctx context.Context) {
	d.finish(ctx, settlement{answer: nakAfter(0)})
}

// handBack naks a message whose handler has not started, so that the server can deliver it to another process.
//
// That process returns a head to its row, and the next message may well come here again. So a head that was returned
// before goes back by way of its row, and the other process gets the next message.
func (d *delivery) handBack() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if d.isCarried {
		d.putBack(ctx)
		return
	}
	if d.line.returned && d.meta.NumDelivered == 1 && d.r.pool.outcomes.hasRoom() && d.parse() == nil && d.hasRow() {
		d.perform(ctx, new(d.returnToRow(d.event.LastAttempt+1)))
		return
	}
	if err := d.msg.Nak(); err != nil {
		d.r.log.Debug().Err(err).Msg("cannot hand the message back to NATS")
	}
	d.r.slots.forget(d)
}
