package travel

import (
	"context"
	"slices"
)

// Tenant is the header that names a customer.
const Tenant = "tenant"

// Tenant returns the context's tenant if the list has that header, or else "".
func (l List) Tenant(ctx context.Context) string {
	if !slices.Contains(l, Tenant) {
		return ""
	}
	return Header(ctx, Tenant)
}

// TenantsDiffer reports whether both sides name a tenant, and not the same one.
func TenantsDiffer(a, b string) bool { return a != "" && b != "" && a != b }

// TenantsDifferSQL is [TenantsDiffer] for two SQL expressions. It is never null.
func TenantsDifferSQL(a, b string) string {
	return `coalesce(nullif(` + a + `, '') <> nullif(` + b + `, ''), false)`
}
