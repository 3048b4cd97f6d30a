package bus

import (
	"reflect"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// scopeName is the instrumentation scope of the spans that the mesh and the outbox make.
const scopeName = "jetmesh"

// DefaultProvider is OpenTelemetry's global provider as long as nobody has set one; nil if somebody had before this package began.
var DefaultProvider = func() trace.TracerProvider {
	p := otel.GetTracerProvider()
	if t := reflect.TypeOf(p); t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), "go.opentelemetry.io/otel/internal/") {
		return p
	}
	return nil
}()

// Tracer is a provider's tracer for the spans of the mesh. It is nil, and making a span costs nothing, where there is no
// provider: the one given is nil, or OpenTelemetry's no-op, or the global one while nobody has set it.
func Tracer(p trace.TracerProvider) trace.Tracer {
	if _, isNoop := p.(noop.TracerProvider); isNoop || p == nil || p == DefaultProvider {
		return nil
	}
	return p.Tracer(scopeName)
}

// tracing finds the tracer of a mesh: that of the provider it was given, else of the global one, as it was first set.
type tracing struct {
	given  bool
	tracer atomic.Pointer[trace.Tracer]
}

func (t *tracing) use(p trace.TracerProvider) {
	if t.given = p != nil && p != DefaultProvider; !t.given {
		return
	}
	if tracer := Tracer(p); tracer != nil {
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
	tracer := Tracer(otel.GetTracerProvider())
	if tracer != nil {
		kept := tracer // or every call would move a tracer to the heap
		t.tracer.Store(&kept)
	}
	return tracer
}

// Tracer is the tracer of the mesh, nil while there is none, see mesh.Config.
func (b *Bus) Tracer() trace.Tracer { return b.tracing.get() }
