package mesh

import (
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/obs/spans"
)

// tracing caches a mesh's tracer. It comes from the configured provider, or else from the first global provider seen.
type tracing struct {
	given  bool
	tracer atomic.Pointer[trace.Tracer]
}

func (t *tracing) use(p trace.TracerProvider) {
	t.given = p != nil && p != spans.DefaultProvider
	if !t.given {
		return
	}
	if tracer := spans.Tracer(p); tracer != nil {
		t.tracer.Store(&tracer)
	}
}

func (t *tracing) get() trace.Tracer {
	if known := t.tracer.Load(); known != nil {
		return *known
	}
	if t.given {
		return nil
	}
	tracer := spans.Tracer(otel.GetTracerProvider())
	if tracer != nil {
		kept := tracer // copy, so that tracer does not escape to the heap on every call
		t.tracer.Store(&kept)
	}
	return tracer
}
