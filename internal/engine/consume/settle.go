package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// This file has the last phase of a delivery. [facts.decide] turns the record and the handler's result into a plan, and
// [delivery.perform] carries it out: record, dead letter, outcome, answer.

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
			d.r.pool.keepers.NoteSuccess(d.sub.database(&d.event), d.sub.Name, &d.event, d.meta.Sequence.Stream)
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

// A result is the end of a run, and how far its settling has come.
type result struct {
	failure     *invoke.Failure // nil for a success
	took        time.Duration
	stopped     bool // the handler was cancelled at shutdown
	interrupted bool // the process may have been cut off, so another one may have had the message
	ofFunction  bool // the run was of OnExhausted, and counts

	now    time.Time
	tried  *meshtype.Record // the record of the previous plan
	stored storeResult      // what became of it
}

// A plan is what to do about an event. Its zero fields ask for nothing.
type plan struct {
	attempt int            // the delivery's new attempt number
	lost    []wire.Outcome // of earlier attempts, which the delivery log may lack
	amend   *meshtype.Record
	// store is written by compare-and-set. Such a plan has no answer, since that depends on the write.
	store *meshtype.Record

	final     *meshtype.Record // counts as the event's record, although the bucket is too full for it
	counts    attemptKind
	overtime  int              // for the counter of retries after the last attempt
	failed    *meshtype.Record // a failure to log
	postponed *string          // the reason of a wait, to log
	outage    error            // of the handler's database

	outcome wire.Outcome // stored before the answer, unless it has no EventID
	isPlain bool         // a success that has left no record
	answer  answer
	delay   time.Duration // of nak and nakParked
	due     time.Time     // of nakUntilDue
}

// An answer is what NATS hears about a message.
type answer int

const (
	noAnswer answer = iota
	ack
	nak
	nakParked   // an operator's decision ends the delay
	nakUntilDue // likewise
	terminate   // after the dead letter is stored
)

// settle acts on the handler's result.
func (d *delivery) settle(handlers context.Context, f *invoke.Failure) {
	res := result{failure: f, took: time.Since(d.startedAt), stopped: handlers.Err() != nil, interrupted: d.interruptions != d.r.interruptions()}
	d.failIfBlockedByHungHandler(f)
	res.ofFunction = d.functionIsDue() && d.countsAsRun(f, res.took)
	for {
		res.now = d.r.bus.Now()
		p := d.decide(res)
		res.tried = p.store
		res.stored = d.perform(handlers, &p)
		if res.stored == notStored {
			return
		}
	}
}

// decide returns the plan for a result. It changes nothing.
func (a *facts) decide(res result) plan {
	switch f := res.failure; {
	case res.stored == storeDone:
		return a.conclude(a.record, res.now)
	case res.stored == storeFull:
		return a.withoutRoom(res)
	case res.stored == storeConflict && res.ofFunction:
		return a.afterFunctionConflict(res)
	case res.stored == storeConflict:
		return a.afterConflict(res)
	case f == nil && a.record == nil && (!res.interrupted || a.isRefill()): // a record would also answer for a later refill
		o := a.outcome()
		o.Duration = res.took
		o.Message = bounds.Clip(a.note, bounds.MaxErrorText)
		return plan{counts: attemptSucceeded, outcome: o, isPlain: true, answer: ack}
	case res.stopped: // count no attempt and no start, and allow an immediate redelivery
		return plan{amend: a.recordWithoutStart(res.now), counts: attemptUncounted, answer: nak}
	case res.ofFunction:
		return plan{store: a.recordAfterFunction(res, a.attempt)}
	case f != nil && f.Postponed:
		p := a.postpone(res)
		p.amend = a.recordAfterWait(f, res.now)
		p.counts = attemptUncounted
		return p
	case f != nil && a.record == nil && res.interrupted:
		// Another process may have handled the event meanwhile, and a success leaves no record.
		return plan{counts: attemptUncounted, answer: nak, delay: a.sub.Backoff.Delay(1)}
	}
	return plan{store: a.recordAfter(res, a.attempt)}
}

// conclude is the plan once rec has the run's result.
func (a *facts) conclude(rec *meshtype.Record, now time.Time) plan {
	switch {
	case rec.Status == meshtype.RecordDispatched:
		return plan{counts: attemptSucceeded, outcome: a.outcomeOf(rec, now), answer: ack}
	case rec.Exhausted:
		return plan{counts: attemptDead, outcome: a.outcomeOf(rec, now), answer: terminate}
	}
	return a.countFailure(a.retry(rec, now), rec)
}

func (a *facts) countFailure(p plan, rec *meshtype.Record) plan {
	p.counts = attemptFailed
	p.failed = rec
	if a.spared && ledger.InOvertime(rec) || ledger.FunctionFails(rec) {
		p.overtime++
	}
	return p
}

// withoutRoom is the plan for a record that the bucket cannot take. The row and the dead letter keep the result.
func (a *facts) withoutRoom(res result) plan {
	rec := *res.tried
	if res.ofFunction || res.failure == nil || rec.Exhausted {
		p := a.conclude(&rec, res.now)
		p.final = &rec
		return p
	}
	overtime := 0
	if ledger.FunctionIsDue(&rec) { // without the record, the event's next run is the handler's
		rec.NextRetryAt = rec.UpdatedAt.Add(a.sub.Backoff.Cap)
		overtime = 1
	}
	p := a.retryFromRow(&rec, res.now)
	p.overtime = overtime
	return a.countFailure(p, &rec)
}

// afterConflict is the plan once another delivery of the event has changed the record first, and that was read again. An
// attempt that is already recorded must not count twice.
func (a *facts) afterConflict(res result) (p plan) {
	rec, failed := a.record, res.failure != nil
	if !failed && rec != nil && rec.Generation == a.event.Generation && rec.Status == meshtype.RecordFailed {
		p.attempt = ledger.LastAttempt(rec) + 1 // the other delivery has failed, but this one has succeeded
	} else {
		p = a.byRecord(res.now)
	}
	if p.answer == noAnswer && failed && rec != nil && ledger.LastAttempt(rec) >= a.attempt {
		lost := p.lost
		p = a.retry(rec, res.now)
		p.lost = lost
	}
	if failed && ledger.Superseded(rec, a.attempt, a.instance) {
		// This process's write did succeed, but the reply arrived after a later attempt had ended.
		p.lost = slices.Insert(p.lost, 0, a.outcomeOf(res.tried, res.now))
	}
	if p.answer == noAnswer {
		p.store = a.recordAfter(res, cmp.Or(p.attempt, a.attempt))
	} else {
		p.counts = attemptUncounted
	}
	return p
}

// byRecord is the plan that the failure record gives before a run. It has no answer if the next attempt is due.
func (a *facts) byRecord(now time.Time) plan {
	rec := a.record
	if rec == nil {
		return plan{}
	}
	next := max(ledger.LastAttempt(rec), a.event.LastAttempt) + 1
	switch {
	case rec.Generation > a.event.Generation && a.line.isHead: // a line waits for an outcome even of an obsolete message
		return a.returnToRow(0)
	case rec.Generation > a.event.Generation: // an operator has since replayed, skipped or marked the event
		return plan{answer: ack}
	case rec.Generation < a.event.Generation:
		// If the relay handed the event over to a new owner before it had applied the last outcome, that failure still
		// counts. After a replay, the attempts begin at 1.
		if rec.Status == meshtype.RecordFailed && !rec.Exhausted && rec.RetryCount > a.event.Failures {
			return plan{attempt: next}
		}
		return plan{}
	case rec.Status == meshtype.RecordDispatched && a.event.Consumer == action.CommandsConsumer:
		// The bridge's effect is in NATS, which may have lost it and kept the record. A second run does no harm.
		return plan{attempt: next}
	case rec.Status == meshtype.RecordDispatched:
		return plan{outcome: a.outcomeOf(rec, now), answer: ack}
	case rec.Exhausted:
		return plan{outcome: a.outcomeOf(rec, now), answer: terminate}
	case rec.NextRetryAt.Sub(now) > clockskew.Retry:
		return a.retry(rec, now)
	case a.mayLackOutcome(rec):
		return plan{attempt: next, lost: []wire.Outcome{a.outcomeOf(rec, now)}}
	}
	return plan{attempt: next}
}

// mayLackOutcome reports whether another process has made the record's last attempt. That process may have been killed
// before it stored the outcome, which would leave a gap in the delivery log.
func (a *facts) mayLackOutcome(rec *meshtype.Record) bool {
	if rec.Status != meshtype.RecordFailed || len(rec.Attempts) == 0 {
		return false
	}
	last := rec.Attempts[len(rec.Attempts)-1]
	isLatestFailure := last.ErrorCode == rec.ErrorCode && last.ErrorMessage == rec.ErrorMessage
	hasReachedRow := rec.WaitsInOutbox && last.Number <= a.event.LastAttempt // which has sent this message because of it
	return last.Instance != a.instance && isLatestFailure && !hasReachedRow
}

// retry reports the failure, and has the event delivered again at the record's next retry time.
func (a *facts) retry(rec *meshtype.Record, now time.Time) plan {
	// If the row has sent this message after the failure, it would ignore that outcome now.
	if a.isCarried || rec.WaitsInOutbox && a.hasRow() && ledger.LastAttempt(rec) > a.event.LastAttempt {
		return a.retryFromRow(rec, now)
	}
	return plan{outcome: a.outcomeOf(rec, now), answer: nakUntilDue, due: rec.NextRetryAt}
}

// retryFromRow lets the row schedule the retry of a counted failure. The relay logs only the Earlier attempts of such
// an outcome. The surplus failures of a long outage are left out, since there would be hundreds for each event.
func (a *facts) retryFromRow(rec *meshtype.Record, now time.Time) plan {
	o := a.outcomeOf(rec, now)
	o.Counted = true
	o.Earlier = nil
	if ledger.SurplusFailures(rec) <= 0 {
		o.Earlier = wire.EarlierFailures(rec.Attempts)
	}
	describeFunctionRun(&o, rec)
	return a.waitInRow(o)
}

// postpone delays the event without counting an attempt.
func (a *facts) postpone(res result) plan {
	f := res.failure
	if f.Outage {
		p := plan{answer: nak, delay: f.Delay}
		if cause := invoke.Cause(f); !errors.Is(cause, invoke.ErrAwaitsRepair) {
			p.outage = cause
		}
		return p
	}
	o := a.outcome()
	o.Code = f.Code
	o.Message = bounds.Clip(f.Text, bounds.MaxErrorText)
	o.Duration = res.took
	o.RetryCount = a.currentRecord(res.now).RetryCount
	o.RetryIn = f.Delay
	o.Wait = f.Wait()
	p := a.waitInRow(o)
	if p.answer == nakParked && a.sub.Budget == nil { // webhook endpoints report their own states
		p.postponed = new(o.Message)
	}
	return p
}

// waitInRow acks the message and lets the outbox row schedule the retry, because an unacked message blocks trimming. If
// the event has no row, the message stays unacked instead.
func (a *facts) waitInRow(o wire.Outcome) plan {
	if !a.hasRow() {
		return plan{answer: nakParked, delay: o.RetryIn}
	}
	o.Postponed = true
	return plan{outcome: o, answer: ack}
}

// returnToRow acks the message without a run. Unless attempt is 0, the relay sends the event again in its turn.
func (a *facts) returnToRow(attempt int) plan {
	o := a.outcome()
	o.Attempt = attempt
	o.Code = wire.CodeReturned
	o.Postponed = true
	return plan{outcome: o, answer: ack}
}

func (a *facts) outcome() wire.Outcome {
	return wire.Outcome{
		EventID: a.event.ID, Generation: a.event.Generation, Attempt: a.attempt,
		StartedAt: a.startedAt, StreamSeq: a.meta.Sequence.Stream, PublishedAt: a.meta.Timestamp,
	}
}

// outcomeOf returns the outcome of the record's last attempt.
func (a *facts) outcomeOf(rec *meshtype.Record, now time.Time) wire.Outcome {
	o := a.outcome()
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
		o.RetryIn = max(rec.NextRetryAt.Sub(now), 0)
	}
	describeFunctionRun(&o, rec)
	return o
}

// perform carries out a plan. If that stores a record, perform returns the result, and the event needs another plan.
// After a conflict it has read the record again.
func (d *delivery) perform(ctx context.Context, p *plan) storeResult {
	if p.attempt != 0 {
		d.attempt = p.attempt
	}
	for _, o := range p.lost {
		d.r.pool.outcomes.add(ctx, settlement{source: d.event.Source, outcome: o})
	}
	if p.store != nil {
		stored := d.storeRecord(ctx, p.store)
		switch {
		case stored == notStored:
			d.r.slots.forget(d)
		case stored == storeDone:
			reachFaultPoint("recorded")
		case stored == storeConflict && !d.loadRecord(ctx):
			return notStored
		}
		return stored
	}
	d.amendRecord(ctx, p.amend)
	if p.final != nil {
		d.record = p.final
	}
	d.report(ctx, p)
	var s settlement
	if p.outcome.EventID != "" {
		s = settlement{source: d.event.Source, outcome: p.outcome}
	}
	if p.isPlain {
		s.patience = d.patience()
	}
	switch due := p.due; p.answer {
	case noAnswer:
		return notStored
	case terminate:
		d.bury(ctx, &d.event, d.record, s)
		return notStored
	case ack:
		s.answer = (*message).Ack
	case nak:
		s.answer = nakAfter(p.delay)
	case nakParked:
		s.answer = d.nakAfter(p.delay)
	case nakUntilDue:
		s.answer = func(msg *message) error { return d.nakAfter(max(due.Sub(d.r.bus.Now()), 0))(msg) }
	}
	d.finish(ctx, s)
	return notStored
}

// report counts and logs what a plan says.
func (d *delivery) report(ctx context.Context, p *plan) {
	if p.counts != noAttempt {
		d.r.meters.route(&d.event).outcomes[p.counts-attemptSucceeded].Inc()
	}
	if p.overtime > 0 && d.r.meters.overtime != nil {
		d.r.meters.overtime.Add(float64(p.overtime))
	}
	if p.failed != nil {
		d.logFailure(ctx, p.failed)
	}
	if p.postponed != nil {
		d.logPostponement(*p.postponed)
	}
	if p.outage != nil {
		d.r.pool.keepers.ForgetSessions(d.sub.database(&d.event))
		d.r.pool.failures.Note(p.outage, d.sub.Name)
	}
}

// amendRecord stores a change that no decision depends on, so it tries only once. rec may be nil.
func (d *delivery) amendRecord(handlers context.Context, rec *meshtype.Record) {
	if rec == nil || d.record == nil && !d.r.ledger.HasRoom(handlers, d.r.bus.Log) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(handlers), 2*time.Second)
	defer cancel()
	if _, err := d.r.ledger.Store(ctx, rec, d.revision); err != nil {
		d.r.log.Debug().Err(err).Str("event_id", d.event.ID).Msg("cannot note in the failure record that a run was no attempt")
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

// A storeResult is the result of [delivery.storeRecord].
type storeResult int

const (
	notStored     storeResult = iota // there was no record to store, or ctx has ended
	storeDone                        // the record was stored, and d.record is updated
	storeConflict                    // another writer changed the record first
	storeFull                        // the bucket is too full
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

// reject dead-letters a message that is not a jetmesh event. There is no row to settle.
func (d *delivery) reject(ctx context.Context, why error) {
	d.r.log.Error().Err(why).Str("subject", d.msg.Subject()).Uint64("stream_seq", d.meta.Sequence.Stream).
		Msg("message is not a jetmesh event, stored as a dead letter")
	// Truncate the payload, because its publisher left no room for a dead letter's headers.
	payload := d.msg.Data()[:min(len(d.msg.Data()), d.r.bus.JS.MaxPayload(ctx)-bounds.WireReserve)]
	e := mesh.Event{ID: fmt.Sprintf("seq-%d", d.meta.Sequence.Stream), Payload: payload}
	e.Consumer, e.Type = wire.ParseEventSubject(d.r.bus.Names, d.msg.Subject())
	rec := &meshtype.Record{Subscription: d.sub.Name, ErrorCode: mesh.CodeMalformed, ErrorMessage: why.Error(), UpdatedAt: d.r.bus.Now()}
	d.bury(ctx, &e, rec, settlement{})
}

// bury stores a dead letter and then terminates the message. If the dead letter cannot be stored, the message is
// redelivered later: its handler does not run again, and other messages go on.
func (d *delivery) bury(ctx context.Context, e *mesh.Event, rec *meshtype.Record, s settlement) {
	if err := d.r.dead.Bury(ctx, e, rec, d.meta.Sequence.Stream); err != nil {
		d.r.logFault(err).Str("event_id", e.ID).Msg("dead letter not stored, trying again later")
		delay := d.sub.Backoff.Delay(int(d.meta.NumDelivered))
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
	case len(d.event.Payload) > maxWaitingPayload || d.r.fewAcksPending.Load() || d.sub.Budget != nil:
		return waitsBriefly
	case d.event.Headers[wire.FlowKeyHeader] != "" && d.sub.database(&d.event) != nil:
		// A flow goes on when the handler commits, and the inbox stops a repeat.
		return alwaysWaits
	}
	return waitsUnderLoad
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
