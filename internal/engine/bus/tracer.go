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

// DefaultProvider is the placeholder that OpenTelemetry returns until a global provider is set. It is nil if one was
// set before this package was initialized.
var DefaultProvider = func() trace.TracerProvider {
	p := otel.GetTracerProvider()
	if t := reflect.TypeOf(p); t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), "go.opentelemetry.io/otel/internal/") {
		return p
	}
	return nil
}()

// Tracer returns p's tracer for the mesh's spans. It returns nil, so that callers skip spans at no cost, if p is nil,
// the no-op provider or [DefaultProvider].
func Tracer(p trace.TracerProvider) trace.Tracer {
	if _, isNoop := p.(noop.TracerProvider); isNoop || p == nil || p == DefaultProvider {
		return nil
	}
	return p.Tracer(scopeName)
}

// tracing caches a mesh's tracer. It comes from the configured provider, or else from the first global provider seen.
type tracing struct {
	given  bool
	tracer atomic.Pointer[trace.Tracer]
}

func (t *tracing) use(p trace.TracerProvider) {
	t.given = p != nil && p != DefaultProvider
	if !t.given {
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
		kept := tracer // copy, so that tracer does not escape to the heap on every call
		t.tracer.Store(&kept)
	}
	return tracer
}

// Tracer returns the mesh's tracer, or nil if there is no tracer provider.
func (b *Bus) Tracer() trace.Tracer { return b.tracing.get() }
