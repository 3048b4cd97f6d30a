package outbox

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/message/lineage"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

// writeTracer returns a tracer from the provider of the context's span, or else from the global provider. It returns
// nil if tracing is off.
func writeTracer(ctx context.Context) trace.Tracer {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		return spans.Tracer(span.TracerProvider())
	}
	return spans.Tracer(otel.GetTracerProvider())
}

// trace fills in the event's trace fields. If tracing is on, the event gets its own span. The span's context is stored
// with the event, so every delivery refers to it, even a replay weeks later.
func (in *writeInput) trace(ctx context.Context, tx any, e *mesh.Event) {
	if e.TraceID == "" && mesh.TraceID(ctx) == "" {
		if in.shared == nil {
			in.shared = lineage.OfTx(tx)
		}
		if id := in.shared.ID(); id != "" {
			ctx = inTrace(ctx, id)
		} else {
			defer func() { in.shared.Offer(e.TraceID) }()
		}
	}
	if e.TraceParent == "" {
		if tracer := writeTracer(ctx); tracer != nil {
			ctx = in.startSpan(ctx, tracer, e)
		}
	}
	e.Trace(ctx)
}

// inTrace returns a context whose events and root spans get a trace id. It names no parent span, whose sampled flag
// would overrule the provider's sampler.
func inTrace(ctx context.Context, id string) context.Context {
	if traceID, err := trace.TraceIDFromHex(id); err == nil {
		ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{}.WithTraceID(traceID))
	}
	return mesh.WithTraceID(ctx, id)
}

func (in *writeInput) startSpan(ctx context.Context, tracer trace.Tracer, e *mesh.Event) context.Context {
	ctx, span := tracer.Start(ctx, "create "+cmp.Or(e.Consumer, e.Type), trace.WithSpanKind(trace.SpanKindProducer))
	in.spans = append(in.spans, span)
	if span.IsRecording() {
		named := *e // a copy, to compute the attributes with the event's final trace id
		named.Trace(ctx)
		span.SetAttributes(named.SpanAttributes()...)
		span.SetAttributes(semconv.MessagingOperationName("create"), semconv.MessagingOperationTypeCreate)
	}
	return ctx
}

// endSpans ends the events' spans after the insert. They cannot show whether the transaction commits.
func (in *writeInput) endSpans(err error) {
	for _, span := range in.spans {
		if err != nil {
			spans.Fail(span, err, "not_written")
		}
		span.End()
	}
	in.spans = nil
}
