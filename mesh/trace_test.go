package mesh_test

import (
	"context"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/mesh"
)

const (
	spanTrace   = "0af7651916cd43dd8448eb211c80319c"
	spanID      = "b7ad6b7169203331"
	traceParent = "00-" + spanTrace + "-" + spanID + "-01"
)

// span is a context with a span, as an instrumented server makes one.
func span(t *testing.T, ctx context.Context) context.Context {
	t.Helper()
	traceID, err := trace.TraceIDFromHex(spanTrace)
	if err != nil {
		t.Fatal(err)
	}
	id, err := trace.SpanIDFromHex(spanID)
	if err != nil {
		t.Fatal(err)
	}
	state, err := trace.ParseTraceState("vendor=1,other=2")
	if err != nil {
		t.Fatal(err)
	}
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: traceID, SpanID: id, TraceFlags: trace.FlagsSampled, TraceState: state,
	}))
}

func TestTraceIDIsTheEventsElseTheContextsElseTheSpansElseNew(t *testing.T) {
	ctx := context.Background()
	const made = "?"
	for name, c := range map[string]struct {
		ctx  context.Context
		own  string
		want string
	}{
		"own":                        {mesh.WithTraceID(span(t, ctx), "context"), "own", "own"},
		"context":                    {mesh.WithTraceID(span(t, ctx), "context"), "", "context"},
		"empty in context":           {mesh.WithTraceID(span(t, ctx), ""), "", spanTrace},
		"span":                       {span(t, ctx), "", spanTrace},
		"none":                       {ctx, "", made},
		"unsafe in context":          {mesh.WithTraceID(ctx, "a\r\nNats-Rollup: all"), "", made},
		"too long in context":        {mesh.WithTraceID(ctx, strings.Repeat("t", 129)), "", made},
		"unsafe, in front of a span": {mesh.WithTraceID(span(t, ctx), "ü"), "", made},
	} {
		e := valid()
		e.TraceID = c.own
		e.Trace(c.ctx)
		if c.want == made {
			if len(e.TraceID) != 32 || strings.Trim(e.TraceID, "0123456789abcdef") != "" || e.TraceID == spanTrace {
				t.Errorf("%s: %q, want 32 hexadecimal digits", name, e.TraceID)
			}
			again := valid()
			again.Trace(c.ctx)
			if again.TraceID == e.TraceID {
				t.Errorf("%s: the same id twice", name)
			}
		} else if e.TraceID != c.want {
			t.Errorf("%s: %q, want %q", name, e.TraceID, c.want)
		}
		if err := e.Validate(); err != nil {
			t.Errorf("%s: got %v, want a valid event", name, err)
		}
	}
}

func TestSpanGoesAlongUnlessTheEventHasOne(t *testing.T) {
	e := valid()
	e.Trace(span(t, context.Background()))
	if e.TraceParent != traceParent || e.TraceState != "vendor=1,other=2" {
		t.Errorf("traceparent %q, tracestate %q", e.TraceParent, e.TraceState)
	}
	e = valid()
	e.TraceParent = "own"
	e.Trace(span(t, context.Background()))
	if e.TraceParent != "own" || e.TraceState != "" {
		t.Errorf("traceparent %q, tracestate %q", e.TraceParent, e.TraceState)
	}
	e = valid()
	e.Trace(context.Background())
	if e.TraceParent != "" || e.TraceState != "" {
		t.Errorf("traceparent %q, tracestate %q without a span", e.TraceParent, e.TraceState)
	}
}
