package consume

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/gather"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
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
		ctx, span := r.startBatchSpan(seats[0].Owner.(*delivery).withSuffix(ctx), seats)
		return ctx, func(result gather.Result) {
			split := result.Split && !errors.Is(ctx.Err(), context.Canceled) // cancelled events do not run again
			if split {
				splits.Inc()
			}
			now := int64(time.Since(r.began))
			next := warnAgain.Load()
			failed := result.Err != nil && !errors.Is(result.Err, gather.ErrUndone) && mesh.Postponement(result.Err) == nil
			if failed && split && now >= next && warnAgain.CompareAndSwap(next, now+int64(splitWarnInterval)) {
				r.log.Warn().Int("events", len(seats)).Str("error", bounds.Clip(result.Err.Error(), bounds.MaxErrorText)).
					Msg("a batch failed and was split to find the event at fault")
			}
			if span != nil {
				if failed {
					spans.Fail(span, result.Err, mesh.CodeError)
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
