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
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// A queuedEvent pairs an event from a webhook endpoint's [meshtype.Queue] with its handler.
type queuedEvent struct {
	*Queued
	event   *mesh.Event
	handle  Handler
	backoff mesh.Backoff
}

const (
	queueTimeout         = 10 * time.Minute // timeout of one handler run
	bucketFullRetryDelay = time.Minute      // retry delay for an event whose failure record did not fit into the bucket
)

// HandleQueued makes the next attempt at an event from a webhook queue. As in any subscription, the failure record
// decides whether an attempt is due. If HandleQueued returns an error, the event stays in its queue, and the result's
// Failed and Delay are still valid.
func (pool *Pool) HandleQueued(ctx context.Context, q *Queued, e mesh.Event, handle mesh.Handler, backoff mesh.Backoff) (QueueResult, error) {
	d := queuedEvent{q, &e, Adapt(handle, Decoding{}), backoff}
	if d.Malformed != nil {
		e = mesh.Event{ID: fmt.Sprintf("seq-%d", d.Seq), Consumer: "unknown", Type: "unknown"}
		return pool.buryQueued(ctx, d, &meshtype.Record{Subscription: d.Queue, ErrorCode: mesh.CodeMalformed, ErrorMessage: d.Malformed.Error(), UpdatedAt: pool.bus.Now()})
	}
	var rec *meshtype.Record
	var revision uint64
	if !d.Unrecorded {
		var err error
		if rec, revision, err = pool.ledger.Record(ctx, d.Queue, d.event.ID); err != nil {
			return QueueResult{}, err
		}
	}
	switch {
	case rec == nil, rec.Generation < d.event.Generation:
	case d.Ordered && rec.Status == meshtype.RecordDispatched:
		// This copy is a repeat. Earlier events may have been repeated too, and have no record that would stop them.
		d.event.Generation = rec.Generation
	case rec.Generation > d.event.Generation, rec.Closed():
		return QueueResult{Done: true}, nil
	case rec.Exhausted:
		return pool.buryQueued(ctx, d, rec)
	case rec.NextRetryAt.Sub(pool.bus.Now()) > clockskew.Retry:
		return QueueResult{Delay: rec.NextRetryAt.Sub(pool.bus.Now())}, nil
	}
	if !d.MayStart() { // the lease may have run out during the reads
		return QueueResult{}, nil
	}

	a := mesh.Attempt{Number: 1, Generation: d.event.Generation, Instance: pool.bus.Instance, StartedAt: time.Now()}
	if rec != nil {
		a.Number = ledger.LastAttempt(rec) + 1
	}
	f := pool.tooLarge(d.event)
	if f == nil {
		f = pool.callQueued(ctx, d, &a)
	}
	switch {
	case f == nil && rec == nil:
		return QueueResult{Done: true}, nil
	case ctx.Err() != nil: // cancelled at shutdown, which is not an attempt
		return QueueResult{}, nil
	case f != nil && f.Postponed:
		return QueueResult{Postponed: true, Delay: f.Delay}, nil
	}
	outcome, err := pool.recordQueued(ctx, d, rec, revision, a, f)
	outcome.Failed = f != nil
	return outcome, err
}

// callQueued runs the handler, inside a span if tracing is enabled.
func (pool *Pool) callQueued(ctx context.Context, d queuedEvent, a *mesh.Attempt) (f *invoke.Failure) {
	ctx = d.event.TraceContext(ctx)
	if tracer := pool.bus.Tracer(); tracer != nil {
		var span trace.Span
		ctx, span = pool.openSpan(ctx, tracer, d.event, d.Queue, a.Number, a.Number > 1)
		defer func() {
			invoke.RecordFailure(span, f)
			span.End()
		}()
	}
	note := ""
	invoke.Try(ctx, queueTimeout, &f, func(ctx context.Context) error {
		return d.handle(ctx, &Call{
			Event: d.event, Subscription: d.Queue, Attempt: a.Number, Redelivered: a.Number > 1, note: &note, stopping: d.Stopping, held: d.Held,
		})
	})
	a.Duration = time.Since(a.StartedAt)
	a.ErrorMessage = bounds.Clip(note, bounds.MaxErrorText)
	return f
}

// recordQueued stores an attempt and acts on it. rec is nil if the event has not failed here before.
func (pool *Pool) recordQueued(ctx context.Context, d queuedEvent, rec *meshtype.Record, revision uint64, a mesh.Attempt, f *invoke.Failure) (QueueResult, error) {
	e := d.event
	room := rec != nil || pool.ledger.HasRoom(ctx, pool.bus.Log)
	if rec == nil {
		rec = ledger.NewRecord(e, d.Queue, pool.bus.Now())
	}
	rec.Generation = e.Generation
	rec.MaxRetries = d.MaxRetries
	rec.UpdatedAt = pool.bus.Now()
	ledger.Conclude(rec, a, f, d.backoff)
	changed := false
	stored := !room || d.Persist(ctx, func() error {
		_, err := pool.ledger.Store(ctx, rec, revision)
		if natsconn.IsStreamFull(err) && len(rec.Attempts) > 1 {
			// Shorten the record and retry: a full bucket still accepts a record that is no larger than the old one.
			rec.Attempts = rec.Attempts[len(rec.Attempts)-1:]
			return err
		}
		changed = errors.Is(err, mesh.ErrConflict)
		room = !natsconn.IsStreamFull(err)
		if changed || !room {
			return nil
		}
		return err
	})
	switch {
	case !stored, changed: // the next attempt reads the record again
		return QueueResult{}, nil
	case f == nil:
		return QueueResult{Done: true}, nil
	case rec.Exhausted:
		outcome, err := pool.buryQueued(ctx, d, rec)
		if !room {
			outcome.Delay = bucketFullRetryDelay
		}
		return outcome, err
	case !room:
		return QueueResult{Delay: bucketFullRetryDelay}, nil
	}
	return QueueResult{Delay: rec.NextRetryAt.Sub(pool.bus.Now())}, nil
}

func (pool *Pool) buryQueued(ctx context.Context, d queuedEvent, rec *meshtype.Record) (QueueResult, error) {
	if err := pool.dead.Bury(ctx, d.event, rec, 0); err != nil {
		return QueueResult{}, err
	}
	d.Log.Error().Str("subscription", d.Queue).Str("event_id", d.event.ID).Str("type", d.event.Type).Str("error", rec.ErrorMessage).
		Msg("a webhook is exhausted and was stored as a dead letter")
	return QueueResult{Done: true}, nil
}

// A HeldEvent is the event of a running handler. A webhook handler may wait long for its endpoint, and so asks again
// just before its request.
type HeldEvent interface {
	// MaySend reports whether all that allowed the attempt still holds: the subscription is neither paused nor stopping,
	// and the event was not erased. It may make requests to NATS, and returns false if they fail. The handler must then
	// postpone the event.
	MaySend(context.Context) bool
	// SetWaiting says that the handler waits for its turn at the endpoint, or that this wait is over. Views do not show
	// the wait as a run.
	SetWaiting(bool)
}

// Queued describes an event that hookqueue's runner has read from a webhook endpoint's queue.
type Queued struct {
	Queue      string
	MaxRetries int
	Malformed  error  // why the message could not be parsed as an event
	Seq        uint64 // sequence in the stream of queues
	Unrecorded bool   // a recent lookup found no failure record, so skip the lookup
	Ordered    bool   // the queue must end on each aggregate's newest event

	MayStart func() bool     // checked just before the handler runs
	Stopping <-chan struct{} // closed when the runner stops taking events, or replaces the handler
	Held     HeldEvent
	Persist  func(context.Context, func() error) bool // retries a write until it succeeds; false if it gave up
	Log      zerolog.Logger
}

// A QueueResult tells the runner what to do with an event.
type QueueResult struct {
	Done      bool          // remove the event from its queue
	Failed    bool          // the handler ran and failed
	Postponed bool          // the whole queue must wait
	Delay     time.Duration // wait this long before trying the event again
}
