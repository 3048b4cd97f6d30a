package endpoints

import (
	"maps"
	"regexp"
	"slices"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// TenantHeader is the header of an event that names the customer whom it is about.
const TenantHeader = "tenant"

var tenantName = regexp.MustCompile(`^[A-Za-z0-9_.:@-]{1,128}$`)

// CheckTenant returns a [mesh.FieldError] for a text that cannot name a tenant.
func CheckTenant(name string) error {
	if !tenantName.MatchString(name) {
		return &mesh.FieldError{Field: "tenant", Reason: "must be 1 to 128 of A-Z a-z 0-9 _ . : @ -"}
	}
	return nil
}

// Headers are those that an event must have, the tenant among them.
func (e *Endpoint) Headers() map[string]string {
	if e.Tenant == "" {
		return e.Match
	}
	all := map[string]string{}
	maps.Copy(all, e.Match)
	all[TenantHeader] = e.Tenant
	return all
}

// Wants reports whether an event passes the endpoint's filters.
func (e *Endpoint) Wants(event *mesh.Event) bool {
	for name, value := range e.Match {
		if event.Headers[name] != value {
			return false
		}
	}
	return (e.Tenant == "" || e.Tenant == event.Headers[TenantHeader]) && slices.Contains(e.Consumers, event.Consumer) && e.WantsType(event.Type)
}

// WantsType reports whether an event type passes them.
func (e *Endpoint) WantsType(eventType string) bool { return webhook.MatchesType(e.Types, eventType) }
