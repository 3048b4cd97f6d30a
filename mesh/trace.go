package mesh

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/message/lineage"
)

type traceKey struct{}

// WithTraceID returns a context that carries a trace id. Events written and commands enqueued with that context inherit
// the id.
func WithTraceID(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, traceKey{}, id)
}

// TraceID returns the id set by [WithTraceID], else the trace id of the context's OpenTelemetry span, else "". A
// handler's context carries its event's trace id.
func TraceID(ctx context.Context) string {
	if id, ok := ctx.Value(traceKey{}).(string); ok && id != "" {
		return id
	}
	if sc := trace.SpanContextFromContext(ctx); sc.HasTraceID() {
		return sc.TraceID().String()
	}
	return ""
}

// Trace fills in the event's empty trace fields. TraceID comes from ctx, or is 32 random hex digits if ctx has no id
// that is safe in a header, so tracing never blocks a write. TraceParent and TraceState come from the span in ctx.
// In a handler's context, TraceState also gets the member jetmesh, which names the event being handled as the cause.
func (e *Event) Trace(ctx context.Context) {
	if e.TraceID == "" {
		e.TraceID = TraceID(ctx)
		if !validTraceID(e.TraceID) {
			e.TraceID = newTraceID()
		}
	}
	cause, state := lineage.Split(e.TraceState)
	if sc := trace.SpanContextFromContext(ctx); sc.IsValid() && e.TraceParent == "" {
		e.TraceParent = fmt.Sprintf("00-%s-%s-%s", sc.TraceID(), sc.SpanID(), sc.TraceFlags())
		state = lineage.Without(sc.TraceState().String())
	}
	// A command has the id of the event that carries it out of a transaction, and is not its own cause.
	if handled := lineage.FromContext(ctx); cause.ID == "" && handled.ID != e.ID {
		cause = handled
	}
	if e.IdempotencyKey == "" { // nothing could recognise its repeat
		cause.Action = ""
	}
	e.TraceState = lineage.Join(cause, state)
}

func newTraceID() string {
	var b [16]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// TraceContext returns a handler's context, which carries the event's trace id and, where the writer had a span, that
// span as remote parent.
func (e *Event) TraceContext(ctx context.Context) context.Context {
	ctx = WithTraceID(ctx, e.TraceID)
	if sc, ok := parseTraceParent(e.TraceParent, e.TraceState); ok {
		ctx = trace.ContextWithRemoteSpanContext(ctx, sc)
	}
	return ctx
}

func parseTraceParent(parent, state string) (trace.SpanContext, bool) {
	// The form is 00-<32 hex>-<16 hex>-<2 hex>. Later versions may be longer; version ff is invalid.
	if len(parent) < 55 || parent[2] != '-' || parent[35] != '-' || parent[52] != '-' ||
		parent[:2] == "ff" || strings.Trim(parent[:2], "0123456789abcdef") != "" ||
		len(parent) > 55 && (parent[:2] == "00" || parent[55] != '-') {
		return trace.SpanContext{}, false
	}
	traceID, err1 := trace.TraceIDFromHex(parent[3:35])
	spanID, err2 := trace.SpanIDFromHex(parent[36:52])
	flags, err3 := hex.DecodeString(parent[53:55])
	if err1 != nil || err2 != nil || err3 != nil {
		return trace.SpanContext{}, false
	}
	ts, _ := trace.ParseTraceState(lineage.Without(state))
	sc := trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: traceID, SpanID: spanID, TraceFlags: trace.TraceFlags(flags[0]), TraceState: ts, Remote: true,
	})
	return sc, sc.IsValid()
}

// SpanAttributes are the attributes of a span about the event. They include none of its content.
func (e *Event) SpanAttributes() []attribute.KeyValue {
	attrs := []attribute.KeyValue{
		semconv.MessagingSystemKey.String("nats"), semconv.MessagingDestinationName(e.Consumer), semconv.MessagingMessageID(e.ID),
		attribute.String("jetmesh.event_type", e.Type), attribute.String("jetmesh.trace_id", e.TraceID),
	}
	if e.Generation > 0 {
		attrs = append(attrs, attribute.Int("jetmesh.generation", e.Generation))
	}
	return attrs
}

// SpanContext returns the W3C trace context of the span that wrote the event, and whether it is valid.
func (e *Event) SpanContext() (trace.SpanContext, bool) {
	return parseTraceParent(e.TraceParent, e.TraceState)
}
