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

// Unset is OpenTelemetry's global provider as long as nobody has set one; nil if somebody had before this package began.
var Unset = func() trace.TracerProvider {
	p := otel.GetTracerProvider()
	if t := reflect.TypeOf(p); t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), "go.opentelemetry.io/otel/internal/") {
		return p
	}
	return nil
}()

// none reports that a provider makes no spans.
func none(p trace.TracerProvider) bool {
	if _, is := p.(noop.TracerProvider); is {
		return true
	}
	return Unset != nil && p == Unset
}

// Tracer is a provider's tracer for the spans of the mesh. It is nil, and making a span costs nothing, where there is no
// provider: the one given is nil, or OpenTelemetry's no-op, or the global one while nobody has set it.
func Tracer(p trace.TracerProvider) trace.Tracer {
	if p == nil || none(p) {
		return nil
	}
	return p.Tracer(scopeName)
}
