package travel

import (
	"context"

	"go.opentelemetry.io/otel/baggage"

	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/tenant"
)

// Baggage is the header of the W3C's baggage.
const Baggage = "baggage"

// With returns a context that has one more header. Members of baggage that do not parse are ignored, as for HTTP.
func With(ctx context.Context, name, value string) context.Context {
	if name != Baggage {
		return lineage.WithHeader(ctx, name, value)
	}
	bag, _ := baggage.Parse(value)
	return baggage.ContextWithBaggage(ctx, bag)
}

// Only returns a context that has no other headers than these.
func Only(ctx context.Context, headers map[string]string) context.Context {
	return With(lineage.WithOnlyHeaders(ctx, headers), Baggage, headers[Baggage])
}

// Header returns a header of the context, or "".
func Header(ctx context.Context, name string) string {
	if name == Baggage {
		return baggage.FromContext(ctx).String()
	}
	return lineage.Header(ctx, name)
}

// Tenant returns the context's tenant, or "".
func Tenant(ctx context.Context) string { return lineage.Header(ctx, tenant.Header) }

type stopKey struct{}

// Stop returns a context from which no header travels.
func Stop(ctx context.Context) context.Context { return context.WithValue(ctx, stopKey{}, true) }
