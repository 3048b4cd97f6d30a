package travel

import (
	"context"

	"jetmesh/internal/message/lineage"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// Only returns a context that has no other headers than these.
func Only(ctx context.Context, headers map[string]string) context.Context {
	return mesh.WithHeader(lineage.WithOnlyHeaders(ctx, headers), lineage.Baggage, headers[lineage.Baggage])
}

// Tenant returns the context's tenant, or "".
func Tenant(ctx context.Context) string { return lineage.Header(ctx, tenant.Header) }

type stopKey struct{}

// Stop returns a context from which no header travels.
func Stop(ctx context.Context) context.Context { return context.WithValue(ctx, stopKey{}, true) }
