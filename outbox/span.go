package outbox

import (
	"context"

	"go.opentelemetry.io/otel"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

// writeTracer is the tracer that made the context's span, else the global one; nil if there is none.
func writeTracer(ctx context.Context) trace.Tracer {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		return bus.Tracer(span.TracerProvider())
	}
	return bus.Tracer(otel.GetTracerProvider())
}

// trace completes the event's trace. Where spans are made the event gets one of its own, whose context travels with it:
// what its delivery does, now or at a replay after weeks, names that span.
func (in *input) trace(ctx context.Context, e *mesh.Event) {
	if e.TraceParent == "" {
		if tracer := writeTracer(ctx); tracer != nil {
			ctx = in.startSpan(ctx, tracer, e)
		}
	}
	e.Trace(ctx)
}

func (in *input) startSpan(ctx context.Context, tracer trace.Tracer, e *mesh.Event) context.Context {
	ctx, span := tracer.Start(ctx, "create "+e.Consumer, trace.WithSpanKind(trace.SpanKindProducer))
	in.spans = append(in.spans, span)
	if span.IsRecording() {
		named := *e // the trace id is that of the span, or what stands before it
		named.Trace(ctx)
		span.SetAttributes(named.SpanAttributes()...)
		span.SetAttributes(semconv.MessagingOperationName("create"), semconv.MessagingOperationTypeCreate)
	}
	return ctx
}

// endSpans ends the events' spans when they are in the table: whether the transaction commits is not known by then.
func (in *input) endSpans(err error) {
	for _, span := range in.spans {
		if err != nil {
			spans.Fail(span, err, "not_written")
		}
		span.End()
	}
	in.spans = nil
}
