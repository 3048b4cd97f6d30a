//go:build full

package mesh_test

import (
	"context"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/mesh"
)

func TestHandlersContextCarriesTheWritersTrace(t *testing.T) {
	t.Parallel()
	e := start(t)
	type seen struct {
		id   string
		span trace.SpanContext
	}
	got := make(chan seen, 1)
	e.handle(mesh.Handle(mesh.RawRoute("orders", ordered), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		got <- seen{mesh.TraceID(ctx), trace.SpanContextFromContext(ctx)}
		return nil
	}))
	ev := e.event("orders")
	ev.TraceID = ""
	ev.Trace(mesh.WithTraceID(span(t, t.Context()), "request-7"))
	e.publish(ev)
	s := receive(t, "the handler", got)
	if s.id != "request-7" || s.span.TraceID().String() != spanTrace || s.span.SpanID().String() != spanID || !s.span.IsRemote() ||
		!s.span.IsSampled() || s.span.TraceState().String() != "vendor=1,other=2" {
		t.Errorf("trace id %q, span %+v", s.id, s.span)
	}

	for name, c := range map[string]struct {
		parent, state string
		valid         bool
	}{
		"not sampled":                        {strings.TrimSuffix(traceParent, "1") + "0", "", true},
		"of a later version":                 {"01" + traceParent[2:] + "-more", "", true},
		"with a state that is none":          {traceParent, "=,=", true},
		"none":                               {"", "", false},
		"of a later version, without a dash": {"01" + traceParent[2:] + "more", "", false},
		"of a version that is no number":     {"zz" + traceParent[2:], "", false},
		"cut short":                          {traceParent[:54], "", false},
		"too long for its version":           {traceParent + "-more", "", false},
		"of the version that is none":        {"ff" + traceParent[2:], "", false},
		"of zeros":                           {"00-" + strings.Repeat("0", 32) + "-" + spanID + "-01", "", false},
		"of other letters":                   {strings.ToUpper(traceParent), "", false},
		"without dashes":                     {strings.ReplaceAll(traceParent, "-", "0"), "", false},
	} {
		ev := e.event("orders")
		ev.TraceID = "request-8"
		ev.TraceParent = c.parent
		ev.TraceState = c.state
		e.publish(ev)
		s := receive(t, name, got)
		if s.id != "request-8" || s.span.IsValid() != c.valid || c.valid && s.span.SpanID().String() != spanID {
			t.Errorf("traceparent %s: trace id %q, span %+v", name, s.id, s.span)
		}
	}
}
