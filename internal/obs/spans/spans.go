package spans

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"reflect"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/text/errortext"
)

// An Origin is the trace context in which an event or command was written.
type Origin struct {
	Writer      trace.SpanContext // invalid if the writer had no span
	TraceID, ID string
}

// Start starts a span that is a child of the writer's span and links to it.
//
// If the writer had no span, all spans of the event become roots of one trace, whose id is the event's trace id if that
// has the W3C form. No parent span is invented: its sampled flag would overrule the provider's sampler.
func (o Origin) Start(ctx context.Context, tracer trace.Tracer, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	parent := o.Writer
	if parent.IsValid() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: parent}))
	} else {
		id, err := trace.TraceIDFromHex(o.TraceID)
		if err != nil {
			sum := sha256.Sum256([]byte(o.ID))
			id = trace.TraceID(sum[:16])
		}
		parent = trace.SpanContext{}.WithTraceID(id)
	}
	return tracer.Start(trace.ContextWithSpanContext(ctx, parent), name, options...)
}

// ErrorType returns the name of an error's Go type, such as *net.OpError. It unwraps errors that only add text, and
// errors of the given wrapper types. It returns "" for a plain text error.
func ErrorType(err error, wrappers ...error) string {
	for ; err != nil; err = errors.Unwrap(err) {
		t := reflect.TypeOf(err)
		plain := t.Kind() == reflect.Pointer && (t.Elem().PkgPath() == "errors" || t.Elem().PkgPath() == "fmt")
		for _, wrapper := range wrappers {
			plain = plain || t == reflect.TypeOf(wrapper)
		}
		if !plain {
			return t.String()
		}
	}
	return ""
}

// An Exception describes the error that failed a span. Type and Stack may be empty.
type Exception struct{ Type, Message, Stack string }

// Record marks a span as failed: it sets the status and error.type, and adds an exception event.
func (x Exception) Record(span trace.Span, errorType string) {
	attrs := []attribute.KeyValue{semconv.ExceptionType(cmp.Or(x.Type, errorType)), semconv.ExceptionMessage(x.Message)}
	if x.Stack != "" {
		attrs = append(attrs, semconv.ExceptionStacktrace(x.Stack))
	}
	span.AddEvent(semconv.ExceptionEventName, trace.WithAttributes(attrs...))
	span.SetAttributes(semconv.ErrorTypeKey.String(errorType))
	span.SetStatus(codes.Error, x.Message)
}

// Fail marks a span as failed with err. If err is a plain text error, fallback is used as error.type.
func Fail(span trace.Span, err error, fallback string) {
	Exception{Message: errortext.Of(err)}.Record(span, cmp.Or(ErrorType(err), fallback))
}
