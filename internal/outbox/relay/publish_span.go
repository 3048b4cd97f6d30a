package relay

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

// publishSpans holds the trace spans of publishes that await their ack. It has its own mutex, because ending a span may
// block on the exporter.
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

// stored ends the span of an acked message, or all spans of an acked batch.
func (s *publishSpans) stored(msg *nats.Msg, batch []outgoingMsg, ack *jetstream.PubAck) {
	for i := 0; i < len(batch)-1; i++ {
		s.stored(batch[i].msg, nil, &jetstream.PubAck{Sequence: batch[i].it.streamSeq})
	}
	if span := s.take(msg); span != nil {
		span.SetAttributes(attribute.Int64("jetmesh.stream_seq", int64(ack.Sequence)), attribute.Bool("jetmesh.duplicate", ack.Duplicate))
		span.End()
	}
}

func (s *publishSpans) failed(msg *nats.Msg, batch []outgoingMsg, err error) {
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
		spans.Exception{Message: "NATS did not acknowledge the message"}.Record(span, "not_answered")
		span.End()
	}
}
