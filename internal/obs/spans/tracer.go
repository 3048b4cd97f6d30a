package spans

import (
	"reflect"
	"strings"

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
