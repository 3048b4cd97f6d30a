package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
)

// This file has the last phase of a delivery: the handler's result becomes a record, an outcome and an answer.

// end settles the handler's result and frees the delivery's slot. If the handler was abandoned, the delivery is already
// settled. end returns the next task for freeWorker, which is nil if the handler called runtime.Goexit.
func (d *delivery) end(handlers context.Context, called bool, freeWorker worker) task {
	d.connection.release()
	d.releasePermit()
	d.mu.Lock()
	abandoned, state := d.settling, d.slotState
	d.settling = true
	d.excuseIfCancelledLocked(abandoned)
	d.mu.Unlock()
	switch {
	case abandoned:
		d.r.hung.remove(d)
		d.hasReturned.Store(true)
		d.r.log.Info().Str("event_id", d.event.ID).Dur("after", time.Since(d.startedAt)).Msg("an abandoned handler has returned")
	case called:
		reachFaultPoint("handled")
		if d.failure == nil {
			d.r.pool.keepers.NoteSuccess(d.r.sub.database(&d.event), d.r.sub.Name, &d.event, d.meta.Sequence.Stream)
		}
		if d.deadline.Load() != 0 && handlers.Err() == nil { // the handler has run, and was not cancelled
			d.r.slots.noteResult(d, d.failure != nil)
		}
		if d.record != nil || d.failure != nil && !d.failure.Postponed {
			state = d.r.slots.leaveSlot(handlers, d)
		}
		d.settle(handlers, d.failure)
	}
	next := d.r.slots.release(task{d, handlers}, state, freeWorker)
	if !abandoned {
		d.r.running.Done()
	}
	return next
}

// settle acts on the handler's result: it stores the failure record, dead letter and outcome, and acks or naks the
// message.
func (d *delivery) settle(handlers context.Context, f *invoke.Failure) {
	took := time.Since(d.startedAt)
	uninterrupted := d.interruptions == d.r.interruptions()
	d.failIfBlockedByHungHandler(f)
	switch {
	case f == nil && d.record == nil && (uninterrupted || d.isRefill()): // a record would also answer for a later refill
		o := d.outcome()
		o.Duration = took
		o.Message = bounds.Clip(d.note, bounds.MaxErrorText)
		d.count(attemptSucceeded)
		d.finish(handlers, settlement{source: d.event.Source, outcome: o, answer: (*message).Ack, patience: d.patience()})
		return
	case handlers.Err() != nil:
		// The handler was cancelled at shutdown. Count no attempt and no start, and allow an immediate redelivery.
		d.undoStart(handlers)
		d.count(attemptUncounted)
		d.finish(handlers, settlement{answer: (*message).Nak})
		return
	case d.functionIsDue() && d.countsAsRun(f, took):
		d.settleFunction(handlers, f, took)
		return
	case f != nil && f.Postponed:
		d.recordWait(handlers, f)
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
				d.awaitRoom(tried)
				d.countOvertime(tried)
				d.logFailure(handlers, tried)
				d.retryFromRow(handlers, tried)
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
			d.r.pool.outcomes.add(handlers, settlement{source: d.event.Source, outcome: d.outcomeOf(tried)})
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
		d.finish(handlers, settlement{source: d.event.Source, outcome: d.outcomeOf(d.record), answer: (*message).Ack})
	case d.record.Exhausted:
		d.deadLetter(handlers)
	default:
		d.countOvertime(d.record)
		d.logFailure(handlers, d.record)
		d.retry(handlers)
	}
}

// failIfBlockedByHungHandler handles a run that timed out before its handler was called, while it waited for another
// run of the same event to release the inbox note. Such a run is normally postponed without counting an attempt. If the
// other run is a handler in this process that hangs on this event alone, the event is at fault. f is then changed to an
// ordinary failure, so that the event uses up its retries and ends as a dead letter.
func (d *delivery) failIfBlockedByHungHandler(f *invoke.Failure) {
	switch {
	case f == nil || !f.NotCalled:
	case d.r.hung.hasAlone(d.event.ID):
		f.Postponed = false
		f.Delay = -1
	default:
		d.r.log.Warn().Str("event_id", d.event.ID).Str("error", f.Text).Msg("an event has waited too long for its inbox note, trying again")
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
		d.rememberReplay(rec)
		rec.MaxRetries = d.r.sub.retries(&d.event) // a failure record written by an operator may lack MaxRetries
		rec.Attempts = append([]mesh.Attempt(nil), d.record.Attempts...)
		if rec.Generation == d.event.Generation {
			// A record that was lost and recreated lacks the earlier failures.
			rec.RetryCount = max(rec.RetryCount, d.event.Failures)
		}
		if rec.Generation < d.event.Generation && rec.Status == meshtype.RecordDispatched {
			rec.RetriesBefore = rec.RetryCount // a handled event that is sent again gets its attempts anew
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
	attempt := mesh.Attempt{Number: d.attempt, Generation: rec.Generation, Instance: d.r.bus.Instance, StartedAt: d.startedAt, Duration: took}
	rec.Inbox = ""
	if f == nil {
		attempt.ErrorMessage = bounds.Clip(d.note, bounds.MaxErrorText)
	}
	if f != nil {
		rec.FailingSince = d.failingSince(rec)
		if clash := d.clash.Load(); clash != nil {
			rec.ClashesWith = clash.earlier
		}
	}
	ledger.Conclude(rec, attempt, f, d.r.sub.Backoff)
	if f != nil && !f.Permanent && d.spared {
		d.keepRetrying(rec, f)
	}
	rec.WaitsInOutbox = d.shouldWaitInRow(rec)
	d.makeFunctionDue(rec, f)
	return rec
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
		case errors.Is(err, mesh.ErrConflict):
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
	if !o.Succeeded() && !o.Exhausted {
		o.Wait = eventstate.WaitRetry
	}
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
	describeFunctionRun(&o, rec)
	return o
}

// hasRow reports whether the event can wait in its outbox row. The row is presumed to exist until the relay sends the
// message back with [sibling.HeaderNoRow].
func (d *delivery) hasRow() bool {
	return d.event.Source != "" && d.msg.Headers().Get(wire.HeaderNoRow) == ""
}

// shouldWaitInRow reports whether the relay sends the record's retry. A message must not stay unacked for hours, and
// only the relay can give tenants their turns. A carried event has no message of its own.
func (d *delivery) shouldWaitInRow(rec *meshtype.Record) bool {
	needsRelay := (d.r.sub.FairBy != "" || d.isCarried) && !rec.NextRetryAt.IsZero()
	isLong := rec.NextRetryAt.Sub(rec.UpdatedAt) > bounds.DefaultBackoffCap && !d.abandoned.Load() // a hanging handler keeps its message
	return d.hasRow() && (needsRelay || isLong || ledger.InOvertime(rec))
}

// retry stores the failed outcome, and has the event delivered again at the record's next retry time.
func (d *delivery) retry(ctx context.Context) {
	// If the row has sent this message after the failure, it would ignore that outcome now.
	if d.isCarried || d.record.WaitsInOutbox && d.hasRow() && ledger.LastAttempt(d.record) > d.event.LastAttempt {
		d.retryFromRow(ctx, d.record)
		return
	}
	at := d.record.NextRetryAt
	d.finish(ctx, settlement{source: d.event.Source, outcome: d.outcomeOf(d.record), answer: func(msg *message) error {
		return d.nakAfter(max(at.Sub(d.r.bus.Now()), 0))(msg)
	}})
}

// retryFromRow lets the row schedule the retry of a counted failure. The relay logs only the Earlier attempts of such
// an outcome. The surplus failures of a long outage are left out, since there would be hundreds for each event.
func (d *delivery) retryFromRow(ctx context.Context, rec *meshtype.Record) {
	o := d.outcomeOf(rec)
	o.Counted = true
	o.Earlier = nil
	if ledger.SurplusFailures(rec) <= 0 {
		o.Earlier = wire.EarlierFailures(rec.Attempts)
	}
	describeFunctionRun(&o, rec)
	d.waitInRow(ctx, o)
}

// postpone delays the event without counting an attempt.
func (d *delivery) postpone(ctx context.Context, f *invoke.Failure, took time.Duration) {
	if f.Outage {
		if cause := invoke.Cause(f); !errors.Is(cause, invoke.ErrAwaitsRepair) {
			d.r.pool.keepers.ForgetSessions(d.r.sub.database(&d.event))
			d.r.pool.failures.Note(cause, d.r.sub.Name)
		}
		d.finish(ctx, settlement{answer: nakAfter(f.Delay)})
		return
	}
	o := d.outcome()
	o.Code = f.Code
	o.Message = bounds.Clip(f.Text, bounds.MaxErrorText)
	o.Duration = took
	o.RetryCount = d.currentRecord().RetryCount
	o.RetryIn = f.Delay
	o.Wait = f.Wait()
	d.waitInRow(ctx, o)
}

// waitInRow acks the message and lets the outbox row schedule the retry, because an unacked message blocks trimming. If
// the event has no row, the message stays unacked instead.
func (d *delivery) waitInRow(ctx context.Context, o wire.Outcome) {
	if !d.hasRow() {
		d.logPostponement(o)
		d.finish(ctx, settlement{answer: d.nakAfter(o.RetryIn)})
		return
	}
	o.Postponed = true
	d.finish(ctx, settlement{source: d.event.Source, outcome: o, answer: (*message).Ack})
}

// deadLetter stores the exhausted event's dead letter and outcome, and terminates the message.
func (d *delivery) deadLetter(ctx context.Context) {
	d.bury(ctx, &d.event, d.record, settlement{source: d.event.Source, outcome: d.outcomeOf(d.record)})
}

// reject dead-letters a message that is not a jetmesh event. There is no row to settle.
func (d *delivery) reject(ctx context.Context, why error) {
	d.r.log.Error().Err(why).Str("subject", d.msg.Subject()).Uint64("stream_seq", d.meta.Sequence.Stream).
		Msg("message is not a jetmesh event, stored as a dead letter")
	// Truncate the payload, because its publisher left no room for a dead letter's headers.
	payload := d.msg.Data()[:min(len(d.msg.Data()), d.r.bus.JS.MaxPayload(ctx)-bounds.WireReserve)]
	e := mesh.Event{ID: fmt.Sprintf("seq-%d", d.meta.Sequence.Stream), Payload: payload}
	e.Consumer, e.Type = wire.ParseEventSubject(d.r.bus.Names, d.msg.Subject())
	rec := &meshtype.Record{Subscription: d.r.sub.Name, ErrorCode: mesh.CodeMalformed, ErrorMessage: why.Error(), UpdatedAt: d.r.bus.Now()}
	d.bury(ctx, &e, rec, settlement{})
}

// bury stores a dead letter and then terminates the message. If the dead letter cannot be stored, the message is
// redelivered later: its handler does not run again, and other messages go on.
func (d *delivery) bury(ctx context.Context, e *mesh.Event, rec *meshtype.Record, s settlement) {
	if err := d.r.dead.Bury(ctx, e, rec, d.meta.Sequence.Stream); err != nil {
		d.r.logFault(err).Str("event_id", e.ID).Msg("dead letter not stored, trying again later")
		delay := d.r.sub.Backoff.Delay(int(d.meta.NumDelivered))
		d.finish(ctx, settlement{answer: nakAfter(delay)})
		return
	}
	reachFaultPoint("buried")
	d.r.meters.dead.Inc()
	d.logDeadLetter(ctx, rec)
	s.answer = func(msg *message) error { return msg.TermWithReason(rec.ErrorCode) }
	d.finish(ctx, s)
}

// finish passes the delivery to the outcome writer, which stores the outcome and then acks or naks the message. If ctx
// ends while the writer's queue is full, the server redelivers the event.
func (d *delivery) finish(ctx context.Context, s settlement) {
	s.delivery = d
	s.inbox = d.onceInboxName()
	if d.run != nil && d.continueRun(ctx, s) {
		return
	}
	if d.isCarried {
		s = d.endRun(s)
	}
	if d.run != nil || d.line.followed {
		s.patience = isAwaited
	}
	if !d.keepWhileHanging(ctx, s) && !d.r.pool.outcomes.add(ctx, s) {
		d.r.slots.forget(d)
	}
}

// patience returns the patience of a plain success.
func (d *delivery) patience() patience {
	switch {
	case len(d.event.Payload) > maxWaitingPayload || d.r.fewAcksPending.Load() || d.r.sub.Budget != nil:
		return waitsBriefly
	case d.event.Headers[wire.FlowKeyHeader] != "" && d.r.sub.database(&d.event) != nil:
		// A flow goes on when the handler commits, and the inbox stops a repeat.
		return alwaysWaits
	}
	return waitsUnderLoad
}

// onceInboxName returns the name of the inbox in which the relay can verify the delivery's success, or "" if there is
// none.
func (d *delivery) onceInboxName() string {
	if db := d.r.sub.database(&d.event); db != nil {
		return db.Inbox()
	}
	if d.record != nil { // a redelivery may report the recorded success without running the handler
		return d.record.Inbox
	}
	return ""
}

func nakAfter(delay time.Duration) func(*message) error {
	return func(msg *message) error { return msg.NakWithDelay(delay) }
}

// nakAfter returns the answer that brings the message back after delay, or soon after an operator's decision.
func (d *delivery) nakAfter(delay time.Duration) func(*message) error {
	if delay >= longDelay {
		recorded := d.record != nil && d.record.Generation == d.event.Generation && d.record.NextRetryAt.Sub(d.r.bus.Now()) > clockskew.Retry
		d.r.delayed.byEvent.Store(d.event.ID, delayedMessage{d.msg.raw.Reply, d.event.Generation, time.Now().Add(delay), d.streamCreated, recorded})
	}
	return nakAfter(delay)
}

// withhold naks a newly arrived message with a delay, because another process may be about to recall it.
func (d *delivery) withhold() {
	if err := d.msg.NakWithDelay(recall.Delay); err != nil {
		d.r.log.Debug().Err(err).Msg("cannot hand the message back to NATS")
	}
	d.noteNak()
}

// noteAck remembers that a delivery's message was acked or terminated, so that the ack can be repeated if the server
// did not receive it.
func (d *delivery) noteAck() {
	if d.msg.acked {
		d.r.recall.Acked(d.incarnation, d.meta.Sequence.Stream)
	}
}

// count records an attempt's outcome.
func (d *delivery) count(outcome int) { d.r.meters.route(&d.event).outcomes[outcome].Inc() }

// logFailure logs a failed attempt that will be retried. Repeats of the same failure are logged at debug level, and
// summarised later.
func (d *delivery) logFailure(ctx context.Context, rec *meshtype.Record) {
	if ledger.FunctionIsDue(rec) && rec.OnExhausted.Failures == 0 {
		return // the function's result tells what becomes of the event
	}
	level := zerolog.DebugLevel
	if d.r.pool.flood.First(logging.Failure{
		Subscription: d.r.sub.Name, Consumer: d.event.Consumer, Type: d.event.Type, ID: d.event.ID,
		Attempt: ledger.LastAttempt(rec), Code: rec.ErrorCode, Text: rec.ErrorMessage,
	}) {
		level = zerolog.WarnLevel
	}
	d.withFailure(ctx, d.r.log.WithLevel(level), rec).Time("next_try", rec.NextRetryAt).Msg("handler failed, the event will be retried")
}

// logPostponement logs the reason of an event that waits in the stream, since no row shows it.
func (d *delivery) logPostponement(o wire.Outcome) {
	if d.failure == nil || !d.failure.Postponed || d.r.sub.Budget != nil { // webhook endpoints report their own states
		return
	}
	d.r.postponements.Do(func() {
		d.r.log.Info().Str("event_id", d.event.ID).Str("type", d.event.Type).Str(zerolog.ErrorFieldName, o.Message).Msg("handler has postponed an event")
	})
}

// logDeadLetter logs every dead letter, even in a flood: each one needs an operator.
func (d *delivery) logDeadLetter(ctx context.Context, rec *meshtype.Record) {
	if rec.EventID != "" { // reject has already logged a message that is not an event
		d.withFailure(ctx, d.r.log.Error(), rec).Msg("handler failed, the event is exhausted")
	}
}

// withFailure adds the failure's fields to a log entry. It also attaches the handler's trace context, so that a slog
// handler can read further fields from it.
func (d *delivery) withFailure(ctx context.Context, entry *zerolog.Event, rec *meshtype.Record) *zerolog.Event {
	if !entry.Enabled() {
		return entry
	}
	ctx = d.event.TraceContext(ctx)
	if d.span != nil {
		ctx = trace.ContextWithSpan(ctx, d.span)
	}
	return entry.Ctx(ctx).Str("event_id", d.event.ID).Str("consumer", d.event.Consumer).Str("type", d.event.Type).Str("trace_id", d.event.TraceID).
		Int("attempt", ledger.LastAttempt(rec)).Str("error_code", rec.ErrorCode).Str(zerolog.ErrorFieldName, rec.ErrorMessage)
}
