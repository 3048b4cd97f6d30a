package mesh

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/natsconn"
)

// A QueueHandler says how the events of one [Queue] are handled.
type QueueHandler struct {
	// Handle must return when its context ends. [Postpone] holds back the whole queue, not just the event.
	Handle      Handler
	MaxRetries  int
	Backoff     Backoff
	Concurrency int  // requests at once; at least 1
	Batch       int  // calls of Handle that share one request; at least 1
	Ordered     bool // the events of an aggregate run one at a time, and a failed one blocks its followers
}

// Queued is an event that the runner of webhook endpoints has read from a [Queue].
type Queued struct {
	Queue     string
	Handler   *QueueHandler
	Event     Event
	Malformed error  // why the message is no event
	Seq       uint64 // in the stream of queues

	MayStart func() bool                              // asked last before the handler runs
	Stopping <-chan struct{}                          // see [Delivery.Stopping]
	Persist  func(context.Context, func() error) bool // repeats a write until it succeeds; false: it gave up
	Log      zerolog.Logger
}

// A QueueResult tells the runner what to do with an event.
type QueueResult struct {
	Done      bool          // the event is to leave its queue
	Failed    bool          // the handler ran and failed
	Postponed bool          // the whole queue waits
	Delay     time.Duration // until the next look
}

const (
	queueTimeout    = 10 * time.Minute // of a handler
	unrecordedDelay = time.Minute      // before the retry of an event whose failure found no room in the bucket
)

// HandleQueued makes the next attempt at an event, if one is due. The failure record decides, as at any subscription.
// After an error the event stays in its queue, and the result's Failed and Delay still apply.
func (m *Mesh) HandleQueued(ctx context.Context, d *Queued) (QueueResult, error) {
	if d.Malformed != nil {
		d.Event = Event{ID: fmt.Sprintf("seq-%d", d.Seq), Consumer: "unknown", Type: "unknown"}
		return m.buryQueued(ctx, d, &Record{Subscription: d.Queue, ErrorCode: CodeMalformed, ErrorMessage: d.Malformed.Error(), UpdatedAt: m.Now()})
	}
	rec, revision, err := m.ledger.get(ctx, d.Queue, d.Event.ID)
	if err != nil {
		return QueueResult{}, err
	}
	switch {
	case rec == nil, rec.Generation < d.Event.Generation:
	case rec.Generation > d.Event.Generation, rec.Closed():
		return QueueResult{Done: true}, nil
	case rec.Exhausted:
		return m.buryQueued(ctx, d, rec)
	case rec.NextRetryAt.Sub(m.Now()) > retrySlack:
		return QueueResult{Delay: rec.NextRetryAt.Sub(m.Now())}, nil
	}
	if !d.MayStart() { // the lease may have run out during the reads
		return QueueResult{}, nil
	}

	a := Attempt{Number: 1, Generation: d.Event.Generation, Instance: m.cfg.Instance, StartedAt: time.Now()}
	if rec != nil {
		a.Number = rec.attempt() + 1
	}
	f := m.callQueued(ctx, d, &a)
	switch {
	case f == nil && rec == nil:
		return QueueResult{Done: true}, nil
	case ctx.Err() != nil: // cut off: no attempt
		return QueueResult{}, nil
	case f != nil && f.Postponed:
		return QueueResult{Postponed: true, Delay: f.Delay}, nil
	}
	outcome, err := m.recordQueued(ctx, d, rec, revision, a, f)
	outcome.Failed = f != nil
	return outcome, err
}

// callQueued runs the handler, under a span if the mesh makes any.
func (m *Mesh) callQueued(ctx context.Context, d *Queued, a *Attempt) (f *Failure) {
	ctx = d.Event.TraceContext(ctx)
	if tracer := m.Tracer(); tracer != nil {
		var span trace.Span
		ctx, span = m.openSpan(ctx, tracer, &d.Event, d.Queue, a.Number, a.Number > 1)
		defer func() {
			f.RecordOn(span)
			span.End()
		}()
	}
	note := ""
	Try(ctx, queueTimeout, &f, func(ctx context.Context) error {
		return d.Handler.Handle(ctx, Delivery[[]byte]{
			Event: d.Event, Data: d.Event.Payload, Subscription: d.Queue, Attempt: a.Number, Redelivered: a.Number > 1, note: &note, stopping: d.Stopping,
		})
	})
	a.Duration, a.ErrorMessage = time.Since(a.StartedAt), clip(note, maxErrorText)
	return f
}

// recordQueued stores an attempt and acts on it. rec is nil if the event has not failed here before.
func (m *Mesh) recordQueued(ctx context.Context, d *Queued, rec *Record, revision uint64, a Attempt, f *Failure) (QueueResult, error) {
	e := &d.Event
	room := rec != nil || m.ledger.takesNew(ctx, m.log)
	if rec == nil {
		rec = newRecord(e, d.Queue, m.Now())
	}
	rec.Generation, rec.MaxRetries, rec.UpdatedAt = e.Generation, d.Handler.MaxRetries, m.Now()
	rec.conclude(a, f, d.Handler.Backoff)
	changed := false
	stored := !room || d.Persist(ctx, func() error {
		_, err := m.ledger.put(ctx, rec, revision)
		if natsconn.StreamFull(err) && len(rec.Attempts) > 1 { // a full bucket takes a record that is no larger than the one it replaces
			rec.Attempts = rec.Attempts[len(rec.Attempts)-1:]
			return err
		}
		if changed, room = errors.Is(err, ErrConflict), !natsconn.StreamFull(err); changed || !room {
			return nil
		}
		return err
	})
	switch {
	case !stored, changed: // the next look reads what the record says now
		return QueueResult{}, nil
	case f == nil:
		return QueueResult{Done: true}, nil
	case rec.Exhausted:
		outcome, err := m.buryQueued(ctx, d, rec)
		if !room {
			outcome.Delay = unrecordedDelay
		}
		return outcome, err
	case !room:
		return QueueResult{Delay: unrecordedDelay}, nil
	}
	return QueueResult{Delay: rec.NextRetryAt.Sub(m.Now())}, nil
}

func (m *Mesh) buryQueued(ctx context.Context, d *Queued, rec *Record) (QueueResult, error) {
	if err := m.bury(ctx, &d.Event, rec, 0); err != nil {
		return QueueResult{}, err
	}
	d.Log.Error().Str("subscription", d.Queue).Str("event_id", d.Event.ID).Str("type", d.Event.Type).Str("error", rec.ErrorMessage).
		Msg("a webhook was given up and is a dead letter")
	return QueueResult{Done: true}, nil
}
