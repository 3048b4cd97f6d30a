package outbox

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

// writeTracer is the tracer that made the context's span, else the global one; nil if there is none.
func writeTracer(ctx context.Context) trace.Tracer {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		return mesh.Tracer(span.TracerProvider())
	}
	return mesh.Tracer(otel.GetTracerProvider())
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

// publishSpans are those of publishes that were not answered yet. They have a
// mutex of their own: the end of a span may take its exporter's time.
type publishSpans struct {
	count atomic.Int64
	mu    sync.Mutex
	open  map[*nats.Msg]trace.Span
}

func (s *publishSpans) start(m *mesh.Mesh, it *item, msg *nats.Msg) {
	tracer := m.Tracer()
	if tracer == nil {
		return
	}
	writer, traced := it.event.SpanContext()
	if traced && !writer.IsSampled() {
		return
	}
	_, span := spans.Origin{Writer: writer, TraceID: it.event.TraceID, ID: it.event.ID}.Start(context.Background(), tracer, "send "+it.event.Consumer,
		trace.WithSpanKind(trace.SpanKindClient),
		trace.WithAttributes(it.event.SpanAttributes()...),
		trace.WithAttributes(semconv.MessagingOperationName("send"), semconv.MessagingOperationTypeSend, attribute.Int("jetmesh.publish_try", it.tries+1)))
	if !span.IsRecording() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*nats.Msg]trace.Span{}
	}
	s.open[msg] = span
	s.count.Store(int64(len(s.open)))
}

func (s *publishSpans) take(msg *nats.Msg) trace.Span {
	if s.count.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	span := s.open[msg]
	delete(s.open, msg)
	s.count.Store(int64(len(s.open)))
	return span
}

// stored ends the span of a message, or those of a batch's.
func (s *publishSpans) stored(msg *nats.Msg, batch []outgoing, ack *jetstream.PubAck) {
	for i := 0; i < len(batch)-1; i++ {
		s.stored(batch[i].msg, nil, &jetstream.PubAck{Sequence: batch[i].it.streamSeq})
	}
	if span := s.take(msg); span != nil {
		span.SetAttributes(attribute.Int64("jetmesh.stream_seq", int64(ack.Sequence)), attribute.Bool("jetmesh.duplicate", ack.Duplicate))
		span.End()
	}
}

func (s *publishSpans) failed(msg *nats.Msg, batch []outgoing, err error) {
	for i := 0; i < len(batch)-1; i++ {
		s.failed(batch[i].msg, nil, err)
	}
	if span := s.take(msg); span != nil {
		spans.Fail(span, err, "not_stored")
		span.End()
	}
}

// end ends the spans of publishes that were never acked.
func (s *publishSpans) end() {
	s.mu.Lock()
	open := s.open
	s.open = nil
	s.count.Store(0)
	s.mu.Unlock()
	for _, span := range open {
		spans.Exception{Message: "NATS did not acknowledge the publish"}.Record(span, "not_answered")
		span.End()
	}
}
