package travel

import (
	"context"
	"slices"

	"jetmesh/internal/tenant"
)

// Tenant returns the context's tenant if the list has that header, or else "".
func (l List) Tenant(ctx context.Context) string {
	if !slices.Contains(l, tenant.Header) {
		return ""
	}
	return Header(ctx, tenant.Header)
}
