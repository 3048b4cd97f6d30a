package store

import (
	"context"
	"maps"
	"slices"
	"strings"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/recurring"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// ownHeaders are the headers that the mesh adds to a delivered event. They would be wrong on any other.
var ownHeaders = []string{
	mesh.PublishedIDHeader, subscribers.ReplacesHeader, subscribers.OriginalHeader, recurring.NameHeader, recurring.MissedHeader, cloudevent.ZoneHeader,
	taps.Header, taps.HeaderRecorded,
}

// WithoutOwnHeaders lets a handler pass on the headers that it got. It does not change its argument.
func WithoutOwnHeaders(headers map[string]string) map[string]string {
	isOwn := func(name, _ string) bool {
		return slices.ContainsFunc(ownHeaders, func(own string) bool { return strings.EqualFold(name, own) })
	}
	for name := range headers {
		if isOwn(name, "") {
			headers = maps.Clone(headers)
			maps.DeleteFunc(headers, isOwn)
			break
		}
	}
	return headers
}

// SameAggregate returns the SQL condition that the rows a and b are about one aggregate, and do not name different tenants.
func SameAggregate(a, b string) string {
	return `((` + a + `.aggregate_type, ` + a + `.aggregate_id) = (` + b + `.aggregate_type, ` + b + `.aggregate_id)
	and not ` + tenant.DifferSQL(tenant.OfSQL(a+".headers"), tenant.OfSQL(b+".headers")) + `)`
}

// WarnOfTenantHeader warns once for each event type whose tenant header has another letter case. Webhook endpoints match
// it exactly, so that no customer gets events by accident.
func WarnOfTenantHeader(ctx context.Context, e *mesh.Event) {
	if name := tenant.Misspelt(e.Headers); name != "" {
		advice.TenantHeader.WarnOnce(ctx, e.Type).Str("type", e.Type).Str("header", name).Msg("the event reaches no tenant's webhook: write its header as tenant, in lower case")
	}
}
