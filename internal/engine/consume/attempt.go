package consume

import (
	"context"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh/meshtype"
)

// settle acts on the handler's result: it stores the failure record, dead letter and outcome, and acks or naks the
// message.
func (d *delivery) settle(handlers context.Context, f *invoke.Failure) {
	took := time.Since(d.startedAt)
	uninterrupted := d.interruptions == d.r.interruptions()
	d.failIfBlockedByHungHandler(d.failure)
	switch {
	case f == nil && d.record == nil && uninterrupted:
		o := d.outcome()
		o.Duration = took
		o.Message = bounds.Clip(d.note, bounds.MaxErrorText)
		d.count(attemptSucceeded)
		mayWait := d.ordered == nil && len(d.event.Payload) <= maxWaitingPayload && !d.r.fewAcksPending.Load() && d.r.sub.Budget == nil
		d.finish(handlers, settlement{source: d.source(), outcome: o, answer: message.Ack, mayWait: mayWait})
		return
	case handlers.Err() != nil:
		// The handler was cancelled at shutdown. Count no attempt and no start, and allow an immediate redelivery.
		d.undoStart(handlers)
		d.count(attemptUncounted)
		d.finish(handlers, settlement{answer: message.Nak})
		return
	case f != nil && f.Postponed:
		d.undoStart(handlers)
		d.count(attemptUncounted)
		d.postpone(handlers, f, took)
		return
	case f != nil && d.record == nil && !uninterrupted:
		// Another process may have handled the event meanwhile, and a success leaves no record. Count no attempt.
		delay := d.r.sub.Backoff.Delay(1)
		d.count(attemptUncounted)
		d.finish(handlers, settlement{answer: nakAfter(delay)})
		return
	}
	for {
		tried := d.recordAfter(f, took)
		result := d.storeRecord(handlers, tried)
		if result == storeCancelled {
			d.r.slots.forget(d)
			return
		}
		if result == storeFull {
			if f != nil && !tried.Exhausted {
				d.count(attemptFailed)
				d.logFailure(handlers, tried)
				o := d.outcomeOf(tried)
				// Without a failure record, only the outcome carries the earlier attempts.
				o.Earlier = wire.EarlierFailures(tried.Attempts)
				d.waitInRow(handlers, o)
				return
			}
			// The row and the dead letter keep the final result.
			d.record = tried
			result = storeDone
		}
		if result == storeDone {
			break
		}
		// Another delivery of the event changed the record first. Read the record again, so that an attempt that is
		// already recorded is not counted twice.
		mine := d.attempt
		if !d.loadRecord(handlers) {
			return
		}
		if f != nil && ledger.Superseded(d.record, mine, d.r.bus.Instance) {
			// This process's write did succeed, but the reply arrived after a later attempt had ended. Store the
			// outcome anyway, or the delivery log would lack this attempt.
			d.r.pool.queueOutcome(handlers, settlement{source: d.source(), outcome: d.outcomeOf(tried)})
		}
		if f == nil && d.record != nil && d.record.Generation == d.event.Generation && d.record.Status == meshtype.RecordFailed {
			// A concurrent delivery of the event failed, but this delivery succeeded.
			d.attempt = ledger.LastAttempt(d.record) + 1
			continue
		}
		if d.applyRecord(handlers) {
			d.count(attemptUncounted)
			return
		}
		if d.record != nil && ledger.LastAttempt(d.record) >= mine && f != nil {
			d.count(attemptUncounted)
			d.retry(handlers)
			return
		}
	}
	reachFaultPoint("recorded")
	d.count(attemptOutcome(f, d.record))
	switch {
	case f == nil:
		d.finish(handlers, settlement{source: d.source(), outcome: d.outcomeOf(d.record), answer: message.Ack})
	case d.record.Exhausted:
		d.deadLetter(handlers)
	default:
		d.logFailure(handlers, d.record)
		d.retry(handlers)
	}
}

// lastAttempt returns the number of the attempt whose failure exhausts the event. A postponed run has a number too, but
// does not count towards the limit.
func (d *delivery) lastAttempt() int {
	failures := d.event.Failures
	if d.record != nil {
		failures = d.currentRecord().RetryCount
	}
	return d.attempt + max(d.r.sub.retries(&d.event)-failures-1, 0)
}

// undoStart removes a handler's start from the failure record, when that run does not count as an attempt.
func (d *delivery) undoStart(handlers context.Context) {
	if d.record == nil || d.record.Starts == 0 {
		return
	}
	rec := d.currentRecord()
	rec.Starts--
	ctx, cancel := context.WithTimeout(context.WithoutCancel(handlers), 2*time.Second)
	defer cancel()
	if _, err := d.r.ledger.Store(ctx, rec, d.revision); err != nil {
		d.r.log.Debug().Err(err).Str("event_id", d.event.ID).Msg("cannot remove the handler's start from the failure record")
	}
}

// currentRecord returns a copy of the failure record, or a new record.
func (d *delivery) currentRecord() *meshtype.Record {
	now := d.r.bus.Now()
	rec := ledger.NewRecord(&d.event, d.r.sub.Name, now)
	rec.RetryCount = d.event.Failures
	rec.MaxRetries = d.r.sub.retries(&d.event)
	if d.record != nil {
		*rec = *d.record
		rec.MaxRetries = d.r.sub.retries(&d.event) // a failure record written by an operator may lack MaxRetries
		rec.Attempts = append([]meshtype.Attempt(nil), d.record.Attempts...)
		if rec.Generation == d.event.Generation {
			// A record that was lost and recreated lacks the earlier failures.
			rec.RetryCount = max(rec.RetryCount, d.event.Failures)
		}
		if rec.Generation < d.event.Generation && rec.Closed() {
			rec.Status = meshtype.RecordStarted // a result from before the latest replay must not apply to this run
		}
	}
	rec.Generation = d.event.Generation
	rec.UpdatedAt = now
	return rec
}

// recordAfter returns the failure record as it is after this attempt.
func (d *delivery) recordAfter(f *invoke.Failure, took time.Duration) *meshtype.Record {
	rec := d.currentRecord()
	attempt := meshtype.Attempt{Number: d.attempt, Generation: rec.Generation, Instance: d.r.bus.Instance, StartedAt: d.startedAt, Duration: took}
	rec.Inbox = ""
	if f == nil {
		attempt.ErrorMessage = bounds.Clip(d.note, bounds.MaxErrorText)
		if inbox := d.inbox.Load(); inbox != nil {
			rec.Inbox = *inbox
		}
	}
	ledger.Conclude(rec, attempt, f, d.r.sub.Backoff)
	return rec
}

func (d *delivery) outcome() wire.Outcome {
	return wire.Outcome{
		EventID: d.event.ID, Generation: d.event.Generation, Attempt: d.attempt,
		StartedAt: d.startedAt, StreamSeq: d.meta.Sequence.Stream, PublishedAt: d.meta.Timestamp,
	}
}

// outcomeOf returns the outcome of the record's last attempt.
func (d *delivery) outcomeOf(rec *meshtype.Record) wire.Outcome {
	o := d.outcome()
	o.RetryCount = rec.RetryCount
	o.Code = rec.ErrorCode
	o.Message = rec.ErrorMessage
	o.Exhausted = rec.Exhausted
	if n := len(rec.Attempts); n > 0 {
		last := rec.Attempts[n-1]
		o.Attempt = last.Number
		o.StartedAt = last.StartedAt
		o.Duration = last.Duration
		if o.Succeeded() {
			o.Message = last.ErrorMessage
		}
		o.Earlier = wire.EarlierFailures(rec.Attempts[:n-1])
	}
	if !rec.NextRetryAt.IsZero() {
		o.RetryIn = max(rec.NextRetryAt.Sub(d.r.bus.Now()), 0)
	}
	return o
}
