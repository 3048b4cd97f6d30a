package consume

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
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
			d.returnToRow(ctx, d.attempt)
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

// shouldSkip reports whether to ack a message without running a handler. That is the case if the event was already
// handled before its consumer was moved here, if its consumer now has another owner, or if an old release has sent
// it while its consumer had no owner. The row then sends it again.
func (d *delivery) shouldSkip() bool {
	a := &d.r.sub.assigned
	return d.msg.Headers().Get(wire.HeaderUnowned) != "" || a.ID != "" && (slices.Contains(a.Lost, d.event.Consumer) || a.Handled[d.event.Consumer].Has(d.meta.Sequence.Stream, d.meta.Timestamp))
}

// admit performs every wait before a handler starts: the event must be due, the subscription's [meshtype.Limit] must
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
		d.undoStart(ctx)
		d.putBack(ctx)
		return false
	}
	return !d.returnIfInDoubt(ctx) // the process may have been cut off while it waited
}

// due reports whether the event's next attempt is due. It reads the failure record if an earlier attempt or an operator
// may have written one.
func (d *delivery) due(ctx context.Context) bool {
	first := d.meta.NumDelivered == 1 && d.event.Generation == 0 && !d.republished() && !d.line.returned && !d.maybeSentBefore() && d.event.Headers[taps.HeaderRecorded] == ""
	if first && !d.r.pool.decided.MayHave(d.r.sub.Name, d.event.ID) && !d.r.failedIDs.mayHaveRecord(d.event.ID, d.interruptions) {
		return true
	}
	var loaded bool
	d.askNATS(func() { loaded = d.loadRecord(ctx) })
	if !loaded {
		return false
	}
	d.carryFunctionOver()
	return !d.applyRecord(ctx)
}

// republished reports whether the event was republished under another message id. It may then have a failure record
// even on its first delivery.
func (d *delivery) republished() bool {
	return d.msg.Headers().Get(nats.MsgIdHdr) != d.event.MsgID()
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
	if d.r.sub.FairBy != "" {
		d.r.slots.addAskingNATS(1)
		defer d.r.slots.addAskingNATS(-1)
	}
	request()
}

// loadRecord reads the event's failure record into d.record. If NATS has lost the record, d keeps the copy that it read
// before. If ctx ends first, loadRecord forgets the delivery and returns false.
func (d *delivery) loadRecord(ctx context.Context) bool {
	ok := d.r.pool.retryUntilDone(ctx, "read failure record", func() error {
		record, revision, err := d.r.ledger.Record(ctx, d.r.sub.Name, d.event.ID)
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
	rec := d.record
	switch {
	case rec == nil:
		return false
	case rec.Generation > d.event.Generation:
		// An operator has since replayed, skipped or marked the event, so this message is obsolete.
		d.dropObsolete(ctx)
	case rec.Generation < d.event.Generation:
		// The record is from an earlier generation. If the relay handed the event over to a new owner before it had
		// applied the last outcome, that failure still counts. After a replay, the attempts begin at 1.
		if rec.Status == meshtype.RecordFailed && !rec.Exhausted && rec.RetryCount > d.event.Failures {
			d.attempt = max(ledger.LastAttempt(rec), d.event.LastAttempt) + 1
		}
		return false
	case rec.Status == meshtype.RecordDispatched && d.event.Consumer == action.CommandsConsumer:
		// The bridge's effect is in NATS, which may have lost it and kept the record. A second run does no harm.
		d.attempt = max(ledger.LastAttempt(rec), d.event.LastAttempt) + 1
		return false
	case rec.Status == meshtype.RecordDispatched:
		d.finish(ctx, settlement{source: d.event.Source, outcome: d.outcomeOf(rec), answer: (*message).Ack})
	case rec.Exhausted:
		d.deadLetter(ctx)
	case rec.NextRetryAt.Sub(d.r.bus.Now()) > clockskew.Retry:
		d.retry(ctx)
	default:
		d.attempt = max(ledger.LastAttempt(rec), d.event.LastAttempt) + 1
		d.resendOutcome(ctx)
		return false
	}
	return true
}

// resendOutcome stores the previous attempt's outcome again if another process made that attempt. That process may have
// been killed before it stored the outcome, which would leave a gap in the delivery log.
func (d *delivery) resendOutcome(ctx context.Context) {
	rec := d.record
	if rec.Status != meshtype.RecordFailed || len(rec.Attempts) == 0 {
		return
	}
	last := rec.Attempts[len(rec.Attempts)-1]
	if last.Instance == d.r.bus.Instance || last.ErrorCode != rec.ErrorCode || last.ErrorMessage != rec.ErrorMessage {
		return // this process stored the outcome, or the latest failure was not an attempt
	}
	if rec.WaitsInOutbox && last.Number <= d.event.LastAttempt {
		return // the row has sent this message because of that outcome
	}
	d.r.pool.outcomes.add(ctx, settlement{source: d.event.Source, outcome: d.outcomeOf(rec)})
}

// After crashLoopStarts starts without an outcome, an event's handler is assumed to kill its process. After
// crashSuspectStarts such starts the event is only a suspect, because it may just have run at the same time as the
// event that caused the crashes. A runner runs one suspect at a time.
const (
	crashSuspectStarts = 2
	crashLoopStarts    = 5
)

// countsStart reports whether the run counts in the record's Starts. If a handler kills its process, these starts are the
// only evidence.
func (d *delivery) countsStart() bool {
	return d.meta.NumDelivered > 1 || d.line.returned || d.functionIsDue()
}

// beginsRefill reports whether the run is a refill's, whose generation the failure record lacks. The record must get it
// before the handler starts. Otherwise the next refill would choose the same generation, and this run's success would
// answer for both.
func (d *delivery) beginsRefill() bool {
	return d.record != nil && d.record.Generation < d.event.Generation && d.isRefill()
}

// recordStart records in the failure record that the event's handler starts.
func (d *delivery) recordStart(ctx context.Context) bool {
	for {
		rec := d.currentRecord()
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
		rec = d.currentRecord()
		if d.countsStart() {
			rec.Starts++
		}
		var result storeResult
		d.askNATS(func() { result = d.storeRecord(ctx, rec) })
		switch result {
		case storeCancelled:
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
			delay := max(d.r.sub.Backoff.Delay(int(d.meta.NumDelivered)), ledger.UsageCheckInterval)
			d.finish(ctx, settlement{answer: nakAfter(delay)})
			return false
		}
		d.releasePermit() // an event suspected of crashes must not use up the Limit while it waits to run
		if !d.loadRecord(ctx) {
			return false
		}
		d.carryFunctionOver()
		if d.applyRecord(ctx) {
			return false
		}
	}
}

// undoStart removes a handler's start from the failure record, when that run does not count as an attempt.
func (d *delivery) undoStart(handlers context.Context) {
	if d.record == nil || d.record.Starts == 0 {
		return
	}
	rec := d.currentRecord()
	rec.Starts--
	d.amendRecord(handlers, rec)
}

// amendRecord stores a change that no decision depends on, so it tries only once.
func (d *delivery) amendRecord(handlers context.Context, rec *meshtype.Record) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(handlers), 2*time.Second)
	defer cancel()
	if _, err := d.r.ledger.Store(ctx, rec, d.revision); err != nil {
		d.r.log.Debug().Err(err).Str("event_id", d.event.ID).Msg("cannot note in the failure record that a run was no attempt")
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
	d.permit = d.r.limiter.Acquire(ctx, d.r.stopping, d.startedAt)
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
		d.r.limiter.Release(d.permit)
		d.permit = nil
	}
}

// connect waits until the event's batch is ready and the handler has its database connection, if the handler needs
// either. Heartbeats keep the message alive during the wait, and the attempt and its Timeout begin afterwards. connect
// returns false if the wait was cancelled or overtaken by a decision. The caller must then put the message back.
func (d *delivery) connect(handlers context.Context) bool {
	if d.r.sub.database(&d.event) == nil && d.r.gatherer == nil {
		return true
	}
	ctx, cancel := context.WithCancel(d.event.TraceContext(handlers))
	w := &connectionWait{d: d, began: time.Now(), decided: d.r.pool.decided.Has(d.r.sub.Name, d.event.ID), cancel: cancel}
	if d.r.gatherer == nil {
		w.checkSoon()
		d.connection = connection{d.r.sub.gated(d.r.sub.route(&d.event), caller{d.share.tenant, &d.abandoned}).Acquire(ctx), w}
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
	sub := d.r.sub
	route := d.r.sub.route(&d.event)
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

// runsAlone reports whether the event has timed out before or may kill its process. Either would harm a whole batch.
func (d *delivery) runsAlone() bool {
	return d.record != nil && (d.record.ErrorCode == mesh.CodeTimeout || d.record.Starts > crashSuspectStarts)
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
		d.returnToRow(ctx, d.event.LastAttempt+1)
		return
	}
	if err := d.msg.Nak(); err != nil {
		d.r.log.Debug().Err(err).Msg("cannot hand the message back to NATS")
	}
	d.r.slots.forget(d)
}
