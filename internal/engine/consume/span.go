package consume

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

func (pool *Pool) openSpan(ctx context.Context, tracer trace.Tracer, e *mesh.Event, subscription string, attempt int, redelivered bool) (context.Context, trace.Span) {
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
