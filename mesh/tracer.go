package mesh

import (
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/spans"
)

// tracing finds the tracer of a mesh: that of the provider it was given, else of the global one, as it was first set.
type tracing struct {
	given  bool
	tracer atomic.Pointer[trace.Tracer]
}

func (t *tracing) use(p trace.TracerProvider) {
	if t.given = p != nil && p != spans.Unset; !t.given {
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
		kept := tracer // or every call would move a tracer to the heap
		t.tracer.Store(&kept)
	}
	return tracer
}

// Tracer is the tracer of the mesh, nil while there is none, see [Config].
func (m *Mesh) Tracer() trace.Tracer { return m.tracing.get() }
