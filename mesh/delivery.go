package mesh

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/trace"
)

// A delivery is one message in the hands of a runner, from the moment it was taken until
// it was answered.
type delivery struct {
	r         *runner
	msg       message
	meta      *jetstream.MsgMetadata
	event     Event
	record    *Record // nil while the event never failed here
	revision  uint64  // of the record
	attempt   int
	startedAt time.Time
	signs     uint64       // of the runner, when the message was taken
	stream    time.Time    // when the stream was created that it came from
	deadline  atomic.Int64 // nanoseconds after the runner began; then a running handler is given up; 0 while none runs
	failure   *Failure     // what the handler came to; nil for success
	held      *held        // msg, of an ordered subscription
	lane      *lane        // its place there
	note      string       // of the handler, see [Delivery.Note]
	span      trace.Span   // of the handler's run; nil without tracing

	mu    sync.Mutex
	over  bool // somebody settles it: the handler's return, or the watch
	moved bool // the handler was given up and has no slot any more
	shown bool // the row says who works on it
}

// run handles the message and settles it. handlers ends when the runner cuts handlers off.
func (d *delivery) run(handlers context.Context, w worker) {
	called := d.prepare(handlers)
	var left worker
	defer func() { d.end(handlers, called, left) }() // deferred, since a handler may end its goroutine
	if called {
		d.call(handlers)
	}
	left = w
}

// handBack returns a message to the server that was not started.
func (d *delivery) handBack() {
	if err := d.msg.Nak(); err != nil {
		d.r.log.Debug().Err(err).Msg("cannot hand the message back to NATS")
	}
	d.r.forget(d)
}

// end settles the handler's result, unless the delivery is already settled, and frees its slot.
func (d *delivery) end(handlers context.Context, called bool, left worker) {
	d.mu.Lock()
	late, moved := d.over, d.moved
	d.over = true
	d.mu.Unlock()
	switch {
	case late:
		d.r.log.Warn().Str("event_id", d.event.ID).Dur("after", time.Since(d.startedAt)).Msg("an abandoned handler has returned")
	case called:
		fault("handled")
		d.settle(handlers, d.failure)
	}
	d.r.ended(d, called && !late && d.failure == nil)
	d.r.release(handlers, moved, left)
	if !late {
		d.r.running.Done()
	}
}

// abandon settles a delivery whose handler does not return. The handler's goroutine cannot be
// stopped; as many of them as the subscription's Concurrency are tolerated beside the
// running ones, beyond that they keep their slot.
func (d *delivery) abandon(handlers context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over || d.deadline.Load() == 0 {
		return
	}
	d.over = true
	d.moved = d.r.giveUp(handlers)
	d.r.log.Error().Str("event_id", d.event.ID).Str("type", d.event.Type).
		Msg("handler ignores its context and was abandoned; its goroutine still runs")
	go func() {
		defer d.r.running.Done()
		d.settle(handlers, Failed(CodeTimeout, "handler did not return within %s and ignores its context", d.r.sub.Timeout))
	}()
}

// prepare reads the event and decides whether the handler is to run. When it is not, the
// message was dealt with.
func (d *delivery) prepare(ctx context.Context) (call bool) {
	if !d.load(ctx) {
		return false
	}
	var err error
	if d.meta, err = d.msg.Metadata(); err != nil {
		d.r.log.Error().Err(err).Msg("message without JetStream metadata")
		d.r.forget(d)
		return false
	}
	d.r.meters.delivery(d.meta.NumDelivered)
	if d.event, err = ParseMessage(d.msg.Headers(), d.msg.Data()); err != nil {
		d.reject(ctx, err)
		return false
	}
	if d.skips() || d.queued() {
		d.finish(ctx, settled{answer: d.msg.Ack})
		return false
	}
	d.adapt()
	d.attempt = d.event.LastAttempt + 1
	if d.meta.NumDelivered == 1 && d.event.Generation == 0 && !d.again() && !d.r.m.decided.has(d.r.sub.Name, d.event.ID) && !d.r.failedIDs.mayHold(d.event.ID, d.signs) {
		return true
	}
	// An earlier attempt may have come to something, or an operator decided.
	if !d.loadRecord(ctx) || d.decided(ctx) {
		return false
	}
	return d.meta.NumDelivered == 1 || d.begin(ctx)
}

// call runs the handler and turns whatever it does into a failure or none.
func (d *delivery) call(handlers context.Context) {
	h, ok := d.r.sub.handler(&d.event)
	if !ok {
		d.failure = d.r.m.unhandled(handlers, d.r.sub, &d.event)
		if d.held != nil && d.held.tries > 0 { // not at the first try: a process first does what it can, or two would only take turns
			d.r.order.lease.succession.offer(&d.event)
		}
		return
	}
	d.startedAt = time.Now()
	d.deadline.Store(int64(time.Since(d.r.began) + d.r.sub.Timeout + abandonAfter))
	if d.held != nil && !d.r.order.mayCall(d) {
		d.failure = Failed(CodeError, "not started: another process may be the active one") // cut off, no attempt
		return
	}
	ctx := d.startSpan(d.event.TraceContext(handlers))
	defer d.ran()
	Try(ctx, d.r.sub.Timeout, &d.failure, func(ctx context.Context) error {
		return h(ctx, Delivery[[]byte]{
			Event: d.event, Data: d.event.Payload, Subscription: d.r.sub.Name,
			Attempt: d.attempt, Redelivered: d.meta.NumDelivered > 1, note: &d.note, stopping: d.r.stopping, publishedAt: d.publishedAt(),
		})
	})
}

// settle turns the handler's result into record, dead letter, outcome and answer.
func (d *delivery) settle(handlers context.Context, f *Failure) {
	took := time.Since(d.startedAt)
	alone := d.signs == d.r.signs()
	switch {
	case f == nil && d.record == nil && alone:
		o := d.outcome()
		o.Duration, o.Message = took, clip(d.note, maxErrorText)
		d.count(attemptSucceeded)
		d.finish(handlers, settled{source: d.source(), outcome: o, answer: d.msg.Ack})
		return
	case handlers.Err() != nil:
		// Cut off at shutdown: no attempt, no start, and the next one may begin at once.
		d.takeBack(handlers)
		d.count(attemptUncounted)
		d.finish(handlers, settled{answer: d.msg.Nak})
		return
	case f != nil && f.Postponed:
		d.takeBack(handlers)
		d.count(attemptUncounted)
		d.postpone(handlers, f, took)
		return
	case f != nil && d.record == nil && !alone:
		// Another run may have succeeded meanwhile, without a trace: no attempt either.
		delay := d.r.sub.Backoff.delay(1)
		d.count(attemptUncounted)
		d.finish(handlers, settled{answer: func() error { return d.msg.NakWithDelay(delay) }})
		return
	}
	for {
		tried := d.next(f, took)
		result := d.put(handlers, tried)
		if result == putNever {
			d.r.forget(d)
			return
		}
		if result == putNoRoom {
			if f != nil && !tried.Exhausted {
				d.count(attemptFailed)
				d.logFailure(tried)
				o := d.outcomeOf(tried)
				o.Earlier = earlier(tried.Attempts) // the log of attempts has it from here
				d.waitInRow(handlers, o)
				return
			}
			d.record, result = tried, putStored // its end stands in the row and in the dead letter
		}
		if result == putStored {
			break
		}
		// Another run of the same event was faster. If it settled this attempt too, the
		// attempt counts once.
		mine := d.attempt
		if !d.loadRecord(handlers) {
			d.r.forget(d)
			return
		}
		if f != nil && d.record.overtook(mine, d.r.m.cfg.Instance) {
			// The record was stored, and its answer came after a later attempt had ended: the log needs this one too.
			d.r.m.tell(handlers, settled{source: d.source(), outcome: d.outcomeOf(tried), answer: func() error { return nil }})
		}
		if f == nil && d.record != nil && d.record.Generation == d.event.Generation && d.record.Status == RecordFailed {
			d.attempt = d.record.attempt() + 1 // it failed there, but it succeeded here
			continue
		}
		if d.decided(handlers) {
			d.count(attemptUncounted)
			return
		}
		if d.record != nil && d.record.attempt() >= mine && f != nil {
			d.count(attemptUncounted)
			d.retry(handlers)
			return
		}
	}
	fault("recorded")
	d.count(attemptOutcome(f, d.record))
	switch {
	case f == nil:
		d.finish(handlers, settled{source: d.source(), outcome: d.outcomeOf(d.record), answer: d.msg.Ack})
	case d.record.Exhausted:
		d.dead(handlers)
	default:
		d.logFailure(d.record)
		d.retry(handlers)
	}
}

// takeBack removes a recorded start that does not count as an attempt.
func (d *delivery) takeBack(handlers context.Context) {
	if d.record == nil || d.record.Starts == 0 {
		return
	}
	rec := d.base()
	rec.Starts--
	ctx, cancel := context.WithTimeout(context.WithoutCancel(handlers), 2*time.Second)
	defer cancel()
	if _, err := d.r.m.ledger.put(ctx, rec, d.revision); err != nil {
		d.r.log.Debug().Err(err).Str("event_id", d.event.ID).Msg("cannot remove the handler's start from the failure record")
	}
}

// postpone has the event delivered later, without an attempt.
func (d *delivery) postpone(ctx context.Context, f *Failure, took time.Duration) {
	o := d.outcome()
	o.Code, o.Message, o.Duration = f.Code, clip(f.Text, maxErrorText), took
	o.RetryCount, o.RetryIn = d.base().RetryCount, f.Delay
	d.waitInRow(ctx, o)
}

// waitInRow lets the event's row wait, and count, in place of the message, which would keep the stream from being trimmed. Where there is no
// row, or the event's place in its order is to be kept, the message waits.
func (d *delivery) waitInRow(ctx context.Context, o Outcome) {
	source := d.source()
	if source == "" || d.held != nil {
		d.finish(ctx, settled{answer: func() error { return d.msg.NakWithDelay(o.RetryIn) }})
		return
	}
	o.Postponed = true
	d.finish(ctx, settled{source: source, outcome: o, answer: d.msg.Ack})
}

// base is a copy of the record, or a new one.
func (d *delivery) base() *Record {
	now := d.r.m.Now()
	rec := &Record{
		Status:  RecordStarted,
		EventID: d.event.ID, Subscription: d.r.sub.Name, Source: d.event.Source,
		Consumer: d.event.Consumer, EventType: d.event.Type,
		AggregateType: d.event.AggregateType, AggregateID: d.event.AggregateID,
		IdempotencyKey: d.event.IdempotencyKey, TraceID: d.event.TraceID,
		RetryCount: d.event.Failures, MaxRetries: d.r.sub.retries(&d.event), CreatedAt: now,
	}
	if d.record != nil {
		*rec = *d.record
		rec.MaxRetries = d.r.sub.retries(&d.event) // an operator may not have known it
		rec.Attempts = append([]Attempt(nil), d.record.Attempts...)
		if rec.Generation == d.event.Generation {
			rec.RetryCount = max(rec.RetryCount, d.event.Failures) // a record made anew after a loss knows fewer
		}
	}
	rec.Generation = d.event.Generation
	rec.UpdatedAt = now
	return rec
}

// next is the record after this attempt.
func (d *delivery) next(f *Failure, took time.Duration) *Record {
	rec := d.base()
	rec.Starts = 0
	attempt := Attempt{Number: d.attempt, Generation: rec.Generation, Instance: d.r.m.cfg.Instance, StartedAt: d.startedAt, Duration: took}
	rec.NextRetryAt, rec.ErrorCode, rec.ErrorMessage, rec.Exhausted = time.Time{}, "", "", false
	if f == nil {
		rec.Status = RecordDispatched
		attempt.ErrorMessage = clip(d.note, maxErrorText)
		rec.add(attempt)
		return rec
	}
	rec.FailWith(f, d.r.sub.Backoff)
	attempt.ErrorCode, attempt.ErrorMessage = rec.ErrorCode, rec.ErrorMessage
	rec.add(attempt)
	return rec
}

// retry stores the failed outcome and asks for the message again when the record says.
func (d *delivery) retry(ctx context.Context) {
	at := d.record.NextRetryAt
	d.finish(ctx, settled{source: d.source(), outcome: d.outcomeOf(d.record), answer: func() error {
		return d.msg.NakWithDelay(max(at.Sub(d.r.m.Now()), 0))
	}})
}

// dead buries the exhausted event, stores its outcome and ends the message.
func (d *delivery) dead(ctx context.Context) {
	d.bury(ctx, &d.event, d.record, settled{source: d.source(), outcome: d.outcomeOf(d.record)})
}

// reject buries a message that is no event of the mesh; there is no row to settle.
func (d *delivery) reject(ctx context.Context, why error) {
	d.r.log.Error().Err(why).Str("subject", d.msg.Subject()).Uint64("stream_seq", d.meta.Sequence.Stream).
		Msg("message is not a jetmesh event, dead-lettered")
	// Nobody kept room in it for a dead letter's headers.
	payload := d.msg.Data()[:min(len(d.msg.Data()), int(d.r.m.nc.MaxPayload())-wireReserve)]
	e := Event{ID: fmt.Sprintf("seq-%d", d.meta.Sequence.Stream), Payload: payload}
	e.Consumer, e.Type = d.r.m.Names.parseEventSubject(d.msg.Subject())
	rec := &Record{Subscription: d.r.sub.Name, ErrorCode: CodeMalformed, ErrorMessage: why.Error(), UpdatedAt: d.r.m.Now()}
	d.bury(ctx, &e, rec, settled{})
}

// bury stores a dead letter and then ends the message. While the dead letter cannot be stored
// the message comes back, without its handler, and holds up no others.
func (d *delivery) bury(ctx context.Context, e *Event, rec *Record, s settled) {
	if err := d.r.m.bury(ctx, e, rec, d.meta.Sequence.Stream); err != nil {
		logFault(d.r.log, err).Str("event_id", e.ID).Msg("dead letter not stored, trying again later")
		delay := d.r.sub.Backoff.delay(int(d.meta.NumDelivered))
		d.finish(ctx, settled{answer: func() error { return d.msg.NakWithDelay(delay) }})
		return
	}
	fault("buried")
	d.r.meters.dead.Inc()
	d.logDeadLetter(rec)
	s.answer = func() error { return d.msg.TermWithReason(rec.ErrorCode) }
	d.finish(ctx, s)
}

func (d *delivery) outcome() Outcome {
	return Outcome{
		EventID: d.event.ID, Generation: d.event.Generation, Attempt: d.attempt,
		StartedAt: d.startedAt, StreamSeq: d.meta.Sequence.Stream, PublishedAt: d.meta.Timestamp,
	}
}

// outcomeOf is the outcome of the record's last attempt.
func (d *delivery) outcomeOf(rec *Record) Outcome {
	o := d.outcome()
	o.RetryCount = rec.RetryCount
	o.Code, o.Message, o.Exhausted = rec.ErrorCode, rec.ErrorMessage, rec.Exhausted
	if n := len(rec.Attempts); n > 0 {
		last := rec.Attempts[n-1]
		o.Attempt, o.StartedAt, o.Duration = last.Number, last.StartedAt, last.Duration
		if o.Succeeded() {
			o.Message = last.ErrorMessage
		}
		o.Earlier = earlier(rec.Attempts[:n-1])
	}
	if !rec.NextRetryAt.IsZero() {
		o.RetryIn = max(rec.NextRetryAt.Sub(d.r.m.Now()), 0)
	}
	return o
}

// finish hands the delivery to the outcome writer, which answers the message after the
// outcome is stored. When ctx ends before the writer has room, the event is delivered again.
func (d *delivery) finish(ctx context.Context, s settled) {
	answer := s.answer
	s.answer = func() error {
		if !d.stream.Equal(d.r.streamOf()) {
			d.r.forget(d) // an answer would be taken for one about another message, which has its number in the new stream
			return nil
		}
		err := answer()
		if err == nil || errors.Is(err, jetstream.ErrMsgAlreadyAckd) {
			d.r.forget(d)
			return nil
		}
		return err
	}
	if !d.r.m.tell(ctx, s) {
		d.r.forget(d)
	}
}
