package mesh

import (
	"context"

	"jetmesh/internal/engine/travel"
)

// WithHeader returns a context that carries a header, such as the tenant of a request. Each event that is written
// with this context gets the header "tenant", and the others that its client lists; see outbox.Client.WithContextHeaders.
// The value "" removes the header.
//
// The name "baggage" stands for the context's OpenTelemetry baggage, in the W3C's format.
func WithHeader(ctx context.Context, name, value string) context.Context {
	return travel.With(ctx, name, value)
}

// Header returns the value that [WithHeader] has set, or else, in a handler, the header of its event. It returns "" if
// there is none. Names are case-sensitive. The context of a whole batch has no headers: use [BatchDelivery.Context].
func Header(ctx context.Context, name string) string { return travel.Header(ctx, name) }
