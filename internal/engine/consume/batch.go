package consume

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh/event"
)

// Batches holds the settings of a subscription that has a handler for batches. Its runner has a slot for each event,
// so [Subscription].Concurrency is Calls times Size.
type Batches struct {
	Routes map[Route]bool // the handlers that take a batch
	Size   int
	Wait   time.Duration
	Calls  int // how many handler calls may run at once; a call takes a batch or a single event
}

const splitWarnInterval = time.Minute

// calls returns the number of handlers that may run at once.
func (s *Subscription) calls() int {
	if s.Batches != nil {
		return s.Batches.Calls
	}
	return s.Concurrency
}

// joinBatch adds the event to a batch, and returns its seat in that batch. An event whose handler takes single events
// gets a batch of its own, so that its call counts against [Batches].Calls too.
func (d *delivery) joinBatch(ctx context.Context) *gather.Seat {
	sub := d.r.sub
	route := d.r.sub.route(&d.event)
	r := gather.Request{
		Key: route, Size: sub.Batches.Size, Wait: sub.Batches.Wait,
		Database: sub.Databases[route], Position: d.meta.Sequence.Stream, Owner: d,
	}
	switch {
	case !sub.Batches.Routes[route] || d.runsAlone():
		r.Key = d
		r.Size = 1
	case d.half != nil:
		r.Key = d.half
		r.Size = d.half.Size
	}
	seat := d.r.gatherer.Join(ctx, r)
	d.hurryIfFollowed(seat)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seat = seat
	return seat
}

// runsAlone reports whether the event has timed out before or may kill its process. Either would harm a whole batch.
func (d *delivery) runsAlone() bool {
	return d.record != nil && (d.record.ErrorCode == event.CodeTimeout || d.record.Starts > crashSuspectStarts)
}

// hurryIfFollowed stops the wait for a full batch if a later event of the same ordered aggregate is queued behind this
// delivery. The later event cannot join the batch, so waiting would only slow down the aggregate.
func (d *delivery) hurryIfFollowed(seat *gather.Seat) {
	if d.ordered == nil {
		return
	}
	d.r.slots.mu.Lock()
	followed := len(d.lane.queue) > 0
	d.r.slots.mu.Unlock()
	if followed {
		seat.Hurry()
	}
}

// leaveSplitBatch reports whether the event's batch was split, so that the event must run again in one of the halves.
// If so, it releases the connection, the permit and the recorded start. The next run is then admitted anew: it respects
// limits and pauses, and has its own Timeout. If the handlers were cancelled, leaveSplitBatch returns false, and the
// message is nak'd as after any cancelled handler.
func (d *delivery) leaveSplitBatch(handlers context.Context) bool {
	if d.seat == nil || d.seat.Half() == nil || handlers.Err() != nil {
		return false
	}
	d.mu.Lock()
	abandoned := d.settling
	if !abandoned {
		d.deadline.Store(0)
		d.half = d.seat.Half()
		d.seat = nil
		d.failure = nil
		d.note = ""
	}
	d.mu.Unlock()
	if abandoned {
		return false
	}
	d.connection.release()
	d.releasePermit()
	d.undoStart(handlers)
	return true
}

// newGatherer returns the gatherer of a subscription with [Batches]. It measures and traces each call of a handler.
func (r *runner) newGatherer() *gather.Gatherer {
	sizes := r.pool.meters.batchSize.WithLabelValues(r.sub.Name)
	splits := r.pool.meters.batchSplits.WithLabelValues(r.sub.Name)
	var warnAgain atomic.Int64 // in nanoseconds since the runner began
	return gather.New(r.sub.Batches.Calls, func(ctx context.Context, seats []*gather.Seat) (context.Context, func(gather.Result)) {
		sizes.Observe(float64(len(seats)))
		for _, s := range seats {
			s.Owner.(*delivery).noteStart()
		}
		ctx, span := r.startBatchSpan(ctx, seats)
		return ctx, func(result gather.Result) {
			split := result.Split && !errors.Is(ctx.Err(), context.Canceled) // cancelled events do not run again
			if split {
				splits.Inc()
			}
			now := int64(time.Since(r.began))
			next := warnAgain.Load()
			failed := result.Err != nil && !errors.Is(result.Err, gather.ErrUndone) && invoke.Postponement(result.Err) == nil
			if failed && split && now >= next && warnAgain.CompareAndSwap(next, now+int64(splitWarnInterval)) {
				r.log.Warn().Int("events", len(seats)).Str("error", bounds.Clip(result.Err.Error(), bounds.MaxErrorText)).
					Msg("a batch failed and was split to find the event at fault")
			}
			if span != nil {
				if failed {
					spans.Fail(span, result.Err, event.CodeError)
				}
				span.End()
			}
		}
	})
}

// startBatchSpan begins the span "process batch <consumer>". The events belong to many traces, so it is a root, linked
// to their spans. It returns a nil span without tracing.
func (r *runner) startBatchSpan(ctx context.Context, seats []*gather.Seat) (context.Context, trace.Span) {
	tracer := r.bus.Tracer()
	if tracer == nil {
		return ctx, nil
	}
	links := make([]trace.Link, 0, len(seats))
	for _, s := range seats {
		if span := s.Owner.(*delivery).span; span != nil {
			links = append(links, trace.Link{SpanContext: span.SpanContext()})
		}
	}
	return tracer.Start(ctx, "process batch "+seats[0].Owner.(*delivery).event.Consumer,
		trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(links...), trace.WithAttributes(
			semconv.MessagingOperationName("process"), semconv.MessagingOperationTypeProcess,
			semconv.MessagingDestinationSubscriptionName(r.sub.Name), semconv.MessagingConsumerGroupName(r.sub.Name),
			semconv.MessagingClientID(r.bus.Instance), semconv.MessagingBatchMessageCount(len(seats)),
		))
}
