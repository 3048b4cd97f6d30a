package mesh

import (
	"context"

	"go.opentelemetry.io/otel/baggage"

	"jetmesh/internal/message/lineage"
)

// WithHeader returns a context that carries a header, such as the tenant of a request. Each event that is written
// with this context gets the header "tenant", and the others that its client lists; see outbox.Client.WithContextHeaders.
// The value "" removes the header.
//
// The name "baggage" stands for the context's OpenTelemetry baggage, in the W3C's format. Members that do not parse are
// ignored, as for HTTP.
func WithHeader(ctx context.Context, name, value string) context.Context {
	if name != lineage.Baggage {
		return lineage.WithHeader(ctx, name, value)
	}
	bag, _ := baggage.Parse(value)
	return baggage.ContextWithBaggage(ctx, bag)
}

// Header returns the value that [WithHeader] has set, or else, in a handler, the header of its event. It returns "" if
// there is none. Names are case-sensitive. The context of a whole batch has no headers: use [BatchDelivery.Context].
func Header(ctx context.Context, name string) string {
	if name == lineage.Baggage {
		return baggage.FromContext(ctx).String()
	}
	return lineage.Header(ctx, name)
}
