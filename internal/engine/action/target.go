package action

import (
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// SameAggregate reports whether two events are about one aggregate, and do not name different tenants.
func SameAggregate(a, b *mesh.Event) bool {
	return a.AggregateType == b.AggregateType && a.AggregateID == b.AggregateID && !tenant.Differ(tenant.Of(a.Headers), tenant.Of(b.Headers))
}

// SameTarget reports whether two events have the same consumer, type and aggregate. Only then can one repeat the other.
func SameTarget(a, b *mesh.Event) bool {
	return a.Consumer == b.Consumer && a.Type == b.Type && SameAggregate(a, b)
}
