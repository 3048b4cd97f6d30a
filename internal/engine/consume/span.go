package consume

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh/event"
)

// startSpan begins the span "process <consumer>" for a handler's run. On every delivery of the event, the span is a
// child of the span that wrote the event, and also links to it. Its attributes follow OpenTelemetry's messaging
// conventions, and never include the event's content.
func (d *delivery) startSpan(ctx context.Context) context.Context {
	tracer := d.r.bus.Tracer()
	if tracer == nil {
		return ctx
	}
	ctx, d.span = d.r.pool.openSpan(ctx, tracer, &d.event, d.r.sub.Name, d.attempt, d.meta.NumDelivered > 1)
	return ctx
}

func (pool *Pool) openSpan(ctx context.Context, tracer trace.Tracer, e *event.Event, subscription string, attempt int, redelivered bool) (context.Context, trace.Span) {
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(e.SpanAttributes()...),
		trace.WithAttributes(
			semconv.MessagingOperationName("process"), semconv.MessagingOperationTypeProcess,
			semconv.MessagingDestinationSubscriptionName(subscription), semconv.MessagingConsumerGroupName(subscription),
			semconv.MessagingClientID(pool.bus.Instance),
			attribute.Int("jetmesh.attempt", attempt), attribute.Bool("jetmesh.redelivered", redelivered),
		),
	}
	writer, _ := e.SpanContext()
	return spans.Origin{Writer: writer, TraceID: e.TraceID, ID: e.ID}.Start(ctx, tracer, "process "+e.Consumer, options...)
}

// finishRun records the handler's duration and ends its span, even if the handler was abandoned.
func (d *delivery) finishRun() {
	d.meterRun()
	if d.span != nil {
		invoke.RecordFailure(d.span, d.failure)
		d.span.End()
	}
}
