package endpoints

import (
	"maps"
	"slices"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// TenantHeader is the event header "tenant", which names the customer that the event belongs to.
const TenantHeader = tenant.Header

// CheckTenant returns a [mesh.FieldError] if no event can name this tenant.
func CheckTenant(name string) error {
	if name == "" {
		return &mesh.FieldError{Field: "tenant", Reason: "is empty"}
	}
	if reason := bounds.BadHeaderValue(name); reason != "" {
		return &mesh.FieldError{Field: "tenant", Reason: reason}
	}
	return nil
}

// Headers returns the headers that an event must have to match the endpoint, including the tenant header.
func (e *Endpoint) Headers() map[string]string {
	if e.Tenant == "" {
		return e.Match
	}
	all := map[string]string{}
	maps.Copy(all, e.Match)
	all[TenantHeader] = e.Tenant
	return all
}

// Wants reports whether the endpoint gets an event: it passes the filters, and is allowed.
func (e *Endpoint) Wants(event *mesh.Event) bool {
	return e.Passes(event) && e.Allows(event.Type, tenant.Of(event.Headers))
}

// Passes reports whether an event passes the endpoint's filters. See also [Endpoint.Allows].
func (e *Endpoint) Passes(event *mesh.Event) bool {
	for name, value := range e.Match {
		if event.Headers[name] != value {
			return false
		}
	}
	return tenant.Admits(e.Tenant, tenant.Of(event.Headers)) && slices.Contains(e.Consumers, event.Consumer) && e.WantsType(event.Type)
}

// WantsType reports whether an event type passes the endpoint's type filter.
func (e *Endpoint) WantsType(eventType string) bool { return webhook.MatchesType(e.Types, eventType) }

// narrows reports whether the endpoint's filters may exclude an event that passed those of before.
func (e *Endpoint) narrows(before *Endpoint) bool {
	for name, value := range e.Headers() {
		if before.Headers()[name] != value {
			return true
		}
	}
	if len(before.Types) == 0 {
		return !e.WantsType("*")
	}
	return slices.ContainsFunc(before.Types, func(t string) bool { return !e.WantsType(t) })
}
