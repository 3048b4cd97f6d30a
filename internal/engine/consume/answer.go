package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// finish passes the delivery to the outcome writer, which stores the outcome and then acks or naks the message. If ctx
// ends while the writer's queue is full, the server redelivers the event.
func (d *delivery) finish(ctx context.Context, s settlement) {
	s.delivery = d
	s.inbox = d.onceInboxName()
	if !d.r.pool.queueOutcome(ctx, s) {
		d.r.slots.forget(d)
	}
}

// A pendingAnswer is the ack, nak or termination of a delivery's message.
type pendingAnswer struct {
	d      *delivery
	answer func(message) error
}

// send acks, naks or terminates the message, and forgets the delivery.
func (a pendingAnswer) send() error {
	// In a recreated stream, the ack or nak would apply to another message with the same sequence.
	if a.d.streamCreated.Equal(a.d.r.streamCreatedAt()) {
		if err := a.answer(a.d.msg); err != nil && !errors.Is(err, jetstream.ErrMsgAlreadyAckd) {
			return err
		}
	}
	a.d.r.slots.forget(a.d)
	return nil
}

func nakAfter(delay time.Duration) func(message) error {
	return func(msg message) error { return msg.NakWithDelay(delay) }
}

// handBack naks a message whose handler has not started, so that the server can deliver it to another process.
func (d *delivery) handBack() {
	if err := d.msg.Nak(); err != nil {
		d.r.log.Debug().Err(err).Msg("cannot hand the message back to NATS")
	}
	d.r.slots.forget(d)
}

// retry stores the failed outcome, and naks the message with a delay until the record's next retry time.
func (d *delivery) retry(ctx context.Context) {
	at := d.record.NextRetryAt
	d.finish(ctx, settlement{source: d.source(), outcome: d.outcomeOf(d.record), answer: func(msg message) error {
		return d.nakAfter(max(at.Sub(d.r.bus.Now()), 0))(msg)
	}})
}

// postpone delays the event without counting an attempt.
func (d *delivery) postpone(ctx context.Context, f *invoke.Failure, took time.Duration) {
	if f.Outage {
		d.r.pool.failures.Note(invoke.Cause(f), d.r.sub.Name)
		d.finish(ctx, settlement{answer: nakAfter(f.Delay)})
		return
	}
	o := d.outcome()
	o.Code = f.Code
	o.Message = bounds.Clip(f.Text, bounds.MaxErrorText)
	o.Duration = took
	o.RetryCount = d.currentRecord().RetryCount
	o.RetryIn = f.Delay
	d.waitInRow(ctx, o)
}

// waitInRow acks the message and lets the outbox row schedule the retry, because an unacked message blocks trimming. If
// the event has no row, or its subscription is ordered, the message stays unacked instead.
func (d *delivery) waitInRow(ctx context.Context, o wire.Outcome) {
	source := d.source()
	if source == "" || d.ordered != nil {
		d.logPostponement(o)
		d.finish(ctx, settlement{answer: d.nakAfter(o.RetryIn)})
		return
	}
	o.Postponed = true
	d.finish(ctx, settlement{source: source, outcome: o, answer: message.Ack})
}

// deadLetter stores the exhausted event's dead letter and outcome, and terminates the message.
func (d *delivery) deadLetter(ctx context.Context) {
	d.bury(ctx, &d.event, d.record, settlement{source: d.source(), outcome: d.outcomeOf(d.record)})
}

// reject dead-letters a message that is not a jetmesh event. There is no row to settle.
func (d *delivery) reject(ctx context.Context, why error) {
	d.r.log.Error().Err(why).Str("subject", d.msg.Subject()).Uint64("stream_seq", d.meta.Sequence.Stream).
		Msg("message is not a jetmesh event, stored as a dead letter")
	// Truncate the payload, because its publisher left no room for a dead letter's headers.
	payload := d.msg.Data()[:min(len(d.msg.Data()), d.r.bus.JS.MaxPayload(ctx)-bounds.WireReserve)]
	e := event.Event{ID: fmt.Sprintf("seq-%d", d.meta.Sequence.Stream), Payload: payload}
	e.Consumer, e.Type = wire.ParseEventSubject(d.r.bus.Names, d.msg.Subject())
	rec := &meshtype.Record{Subscription: d.r.sub.Name, ErrorCode: event.CodeMalformed, ErrorMessage: why.Error(), UpdatedAt: d.r.bus.Now()}
	d.bury(ctx, &e, rec, settlement{})
}

// bury stores a dead letter and then terminates the message. If the dead letter cannot be stored, the message is
// redelivered later: its handler does not run again, and other messages go on.
func (d *delivery) bury(ctx context.Context, e *event.Event, rec *meshtype.Record, s settlement) {
	if err := d.r.dead.Bury(ctx, e, rec, d.meta.Sequence.Stream); err != nil {
		d.r.logFault(err).Str("event_id", e.ID).Msg("dead letter not stored, trying again later")
		delay := d.r.sub.Backoff.Delay(int(d.meta.NumDelivered))
		d.finish(ctx, settlement{answer: nakAfter(delay)})
		return
	}
	reachFaultPoint("buried")
	d.r.meters.dead.Inc()
	d.logDeadLetter(ctx, rec)
	s.answer = func(msg message) error { return msg.TermWithReason(rec.ErrorCode) }
	d.finish(ctx, s)
}
