package mesh

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/retry"
)

// A queueDelivery is one look at one event of a queue. The failure record decides, as at any subscription. The steps are record, dead
// letter, deletion of the copy: a crash between two of them repeats a step and loses nothing.
type queueDelivery struct {
	r          *QueueRunner
	name       string
	h          *QueueHandler
	msg        *jetstream.RawStreamMsg
	event      Event
	malformed  error
	readAt     time.Time
	reconnects uint64 // of the connection, at readAt
}

type queueOutcome struct {
	settled   bool          // the copy is deleted
	failed    bool          // the handler ran and failed
	postponed bool          // the whole queue waits
	by        *QueueHandler // that postponed it
	delay     time.Duration // until the next look
}

const (
	queueTimeout    = 10 * time.Minute // of a handler
	queueFaultDelay = 5 * time.Second
	unrecordedDelay = time.Minute // before the retry of an event whose failure found no room in the bucket
)

func (d *queueDelivery) run(taking, ctx context.Context) queueOutcome {
	m := d.r.m
	if d.malformed != nil {
		d.event = Event{ID: fmt.Sprintf("seq-%d", d.msg.Sequence), Consumer: "unknown", Type: "unknown"}
		return d.bury(ctx, &Record{Subscription: d.name, ErrorCode: CodeMalformed, ErrorMessage: d.malformed.Error(), UpdatedAt: m.Now()})
	}
	rec, revision, err := m.ledger.get(ctx, d.name, d.event.ID)
	if err != nil {
		return d.fault(err)
	}
	switch {
	case rec == nil, rec.Generation < d.event.Generation:
	case rec.Generation > d.event.Generation, rec.Closed():
		return d.remove(ctx)
	case rec.Exhausted:
		return d.bury(ctx, rec)
	case rec.NextRetryAt.Sub(m.Now()) > retrySlack:
		return queueOutcome{delay: rec.NextRetryAt.Sub(m.Now())}
	}
	if _, wait := d.r.standing(d.name); wait > 0 || taking.Err() != nil { // the lease may have run out during the reads
		return queueOutcome{}
	}

	a := Attempt{Number: 1, Generation: d.event.Generation, Instance: m.cfg.Instance, StartedAt: time.Now()}
	if rec != nil {
		a.Number = rec.attempt() + 1
	}
	f := d.call(ctx, taking.Done(), &a)
	switch {
	case f == nil && rec == nil:
		return d.remove(ctx)
	case ctx.Err() != nil: // cut off: no attempt
		return queueOutcome{}
	case f != nil && f.Postponed:
		return queueOutcome{postponed: true, by: d.h, delay: f.Delay}
	}
	outcome := d.record(ctx, rec, revision, a, f)
	outcome.failed = f != nil
	return outcome
}

// call runs the handler, under a span if the mesh makes any.
func (d *queueDelivery) call(ctx context.Context, stopping <-chan struct{}, a *Attempt) (f *Failure) {
	ctx = d.event.TraceContext(ctx)
	if tracer := d.r.m.Tracer(); tracer != nil {
		var span trace.Span
		ctx, span = d.r.m.openSpan(ctx, tracer, &d.event, d.name, a.Number, a.Number > 1)
		defer func() {
			f.RecordOn(span)
			span.End()
		}()
	}
	note := ""
	Try(ctx, queueTimeout, &f, func(ctx context.Context) error {
		return d.h.Handle(ctx, Delivery[[]byte]{
			Event: d.event, Data: d.event.Payload, Subscription: d.name, Attempt: a.Number, Redelivered: a.Number > 1, note: &note, stopping: stopping,
		})
	})
	a.Duration, a.ErrorMessage = time.Since(a.StartedAt), clip(note, maxErrorText)
	return f
}

// record stores an attempt and acts on it. rec is nil if the event has not failed here before.
func (d *queueDelivery) record(ctx context.Context, rec *Record, revision uint64, a Attempt, f *Failure) queueOutcome {
	m, e := d.r.m, &d.event
	room := rec != nil || m.ledger.takesNew(ctx, m.log)
	if rec == nil {
		rec = &Record{
			EventID: e.ID, Subscription: d.name, Source: e.Source, Consumer: e.Consumer, EventType: e.Type, AggregateType: e.AggregateType,
			AggregateID: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceID: e.TraceID, CreatedAt: m.Now(),
		}
	}
	rec.Generation, rec.MaxRetries, rec.UpdatedAt, rec.Starts = e.Generation, d.h.MaxRetries, m.Now(), 0
	rec.Status, rec.NextRetryAt, rec.ErrorCode, rec.ErrorMessage, rec.Exhausted = RecordDispatched, time.Time{}, "", "", false
	if f != nil {
		rec.FailWith(f, d.h.Backoff)
		a.ErrorCode, a.ErrorMessage = rec.ErrorCode, rec.ErrorMessage
	}
	rec.add(a)
	changed := false
	stored := !room || d.persist(ctx, func() error {
		_, err := m.ledger.put(ctx, rec, revision)
		if streamFull(err) && len(rec.Attempts) > 1 { // a full bucket takes a record that is no larger than the one it replaces
			rec.Attempts = []Attempt{a}
			return err
		}
		if changed, room = errors.Is(err, ErrConflict), !streamFull(err); changed || !room {
			return nil
		}
		return err
	})
	switch {
	case !stored, changed: // the next look reads what the record says now
		return queueOutcome{}
	case f == nil:
		return d.remove(ctx)
	case rec.Exhausted:
		outcome := d.bury(ctx, rec)
		if !room {
			outcome.delay = unrecordedDelay
		}
		return outcome
	case !room:
		return queueOutcome{delay: unrecordedDelay}
	}
	return queueOutcome{delay: rec.NextRetryAt.Sub(m.Now())}
}

func (d *queueDelivery) bury(ctx context.Context, rec *Record) queueOutcome {
	if err := d.r.m.bury(ctx, &d.event, rec, 0); err != nil {
		return d.fault(err)
	}
	d.r.log.Error().Str("subscription", d.name).Str("event_id", d.event.ID).Str("type", d.event.Type).Str("error", rec.ErrorMessage).
		Msg("a webhook was given up and is a dead letter")
	return d.remove(ctx)
}

// remove deletes the copy. Unless it was read a moment ago, it is read again first: in a
// stream that was lost and recreated, the sequence belongs to another event.
func (d *queueDelivery) remove(ctx context.Context) queueOutcome {
	sure := time.Since(d.readAt) < time.Second && d.reconnects == d.r.m.nc.Stats().Reconnects
	return queueOutcome{settled: d.persist(ctx, func() error {
		if !sure {
			msg, err := d.r.first(ctx, d.name, d.msg.Sequence)
			if msg == nil || msg.Sequence != d.msg.Sequence || !msg.Time.Equal(d.msg.Time) {
				return err
			}
		}
		sure = false
		return d.r.stream.Use(ctx, func(s jetstream.Stream) error { return s.DeleteMsg(ctx, d.msg.Sequence) })
	})}
}

// persist repeats a step that follows a request, since giving up would repeat the request.
func (d *queueDelivery) persist(ctx context.Context, step func() error) bool {
	for b := retry.Start(50*time.Millisecond, queueFaultDelay); ctx.Err() == nil && !d.r.m.nc.IsClosed(); b.Wait(ctx) {
		err := step()
		if err == nil {
			return true
		}
		if b.Pause > time.Second {
			d.r.failed(err)
		}
	}
	return false
}

func (d *queueDelivery) fault(err error) queueOutcome {
	d.r.failed(err)
	return queueOutcome{delay: queueFaultDelay}
}
