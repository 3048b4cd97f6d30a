package mesh_test

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/obs/spans"
	"jetmesh/mesh"
)

func recorder(t *testing.T) (*tracetest.SpanRecorder, trace.TracerProvider) {
	t.Helper()
	r := tracetest.NewSpanRecorder()
	p := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(r))
	t.Cleanup(func() { p.Shutdown(context.Background()) })
	return r, p
}

func attributes(s sdktrace.ReadOnlySpan) map[string]string {
	m := map[string]string{}
	for _, a := range s.Attributes() {
		m[string(a.Key)] = a.Value.String()
	}
	return m
}

func TestSampledIsTheFlagOfTheTraceParent(t *testing.T) {
	for parent, want := range map[string]bool{
		traceParent: true, traceParent[:54] + "0": false, traceParent[:53] + "03": true, traceParent[:53] + "02": false, "": false, "00-": false, traceParent[:54]: false,
	} {
		e := mesh.Event{TraceParent: parent}
		if span, _ := e.SpanContext(); span.IsSampled() != want {
			t.Errorf("IsSampled() of %q = %v, want %v", parent, !want, want)
		}
	}
}

func TestNoTracerWithoutAProvider(t *testing.T) {
	if spans.Tracer(nil) != nil || spans.Tracer(noop.NewTracerProvider()) != nil {
		t.Error("a tracer for nothing")
	}
	_, provider := recorder(t)
	if spans.Tracer(provider) == nil {
		t.Error("no tracer of a provider")
	}
}

func TestPostponementIsNoErrorOfTheSpan(t *testing.T) {
	spans, provider := recorder(t)
	_, span := provider.Tracer("test").Start(t.Context(), "process")
	invoke.RecordFailure(span, &invoke.Failure{Code: mesh.CodeError, Postponed: true})
	span.End()
	if s := spans.Ended()[0]; s.Status().Code != codes.Unset || attributes(s)["jetmesh.postponed"] != "true" {
		t.Errorf("status %v, attributes %v", s.Status(), attributes(s))
	}
}
