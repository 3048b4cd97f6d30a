package consume

import (
	"context"
	"errors"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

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
		d.finish(ctx, settlement{answer: message.Ack})
	case rec.Generation < d.event.Generation:
		// The record is from an earlier generation. If the relay handed the event over to a new owner before it had
		// applied the last outcome, that failure still counts. After a replay, the attempts begin at 1.
		if rec.Status == meshtype.RecordFailed && !rec.Exhausted && rec.RetryCount > d.event.Failures {
			d.attempt = max(ledger.LastAttempt(rec), d.event.LastAttempt) + 1
		}
		return false
	case rec.Status == meshtype.RecordDispatched:
		d.finish(ctx, settlement{source: d.source(), outcome: d.outcomeOf(rec), answer: message.Ack})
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
	d.r.pool.queueOutcome(ctx, settlement{source: d.source(), outcome: d.outcomeOf(rec)})
}

// After crashLoopStarts starts without an outcome, an event's handler is assumed to kill its process. After
// crashSuspectStarts such starts the event is only a suspect, because it may just have run at the same time as the
// event that caused the crashes. A runner runs one suspect at a time.
const (
	crashSuspectStarts = 2
	crashLoopStarts    = 5
)

// recordStart records in the failure record that a redelivered event's handler starts. If the handler kills its
// process, these starts are the only evidence.
func (d *delivery) recordStart(ctx context.Context) bool {
	for {
		rec := d.currentRecord()
		if rec.Starts >= crashLoopStarts {
			f := invoke.Failed(event.CodeCrashLoop, "the handler was started %d times and never finished: it seems to kill its process", rec.Starts+1)
			f.Permanent = true
			d.settle(ctx, f)
			return false
		}
		if rec.Starts >= crashSuspectStarts && !d.r.suspects.awaitTurn(ctx, d) {
			return false
		}
		if !d.awaitLimit(ctx) {
			return false
		}
		rec = d.currentRecord()
		rec.Starts++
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
		if !d.loadRecord(ctx) || d.applyRecord(ctx) {
			return false
		}
	}
}

// A storeResult is the result of [delivery.storeRecord].
type storeResult int

const (
	storeCancelled storeResult = iota // ctx ended
	storeDone                         // the record was stored, and d.record is updated
	storeConflict                     // another writer changed the record first
	storeFull                         // the bucket is too full
)

// storeRecord stores the failure record, and retries after temporary errors.
func (d *delivery) storeRecord(ctx context.Context, rec *meshtype.Record) (result storeResult) {
	l := d.r.ledger
	if d.record == nil && !l.HasRoom(ctx, d.r.bus.Log) {
		return storeFull
	}
	d.r.pool.retryUntilDone(ctx, "write failure record", func() error {
		revision, err := l.StoreOnce(ctx, rec, d.revision)
		switch {
		case err == nil:
			result = storeDone
			d.record = rec
			d.revision = revision
		case errors.Is(err, meshtype.ErrConflict):
			result = storeConflict
		case natsconn.IsStreamFull(err) && len(rec.Attempts) > 1:
			rec.Attempts = rec.Attempts[len(rec.Attempts)-1:] // a full bucket still accepts a record that is no larger than the old one
			return err
		case natsconn.IsStreamFull(err):
			result = storeFull
			l.MarkFull(d.r.bus.Log)
		default:
			return err
		}
		return nil
	})
	return result
}
