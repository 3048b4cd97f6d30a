package access

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// A Tenant limits a token to one customer's webhook endpoints and their deliveries. A tenant's token has no
// permissions.
type Tenant struct {
	Name      string   `json:"name"`      // the value of Tenant in this customer's endpoints
	Consumers []string `json:"consumers"` // consumers whose events the tenant's endpoints may receive; default "webhook"
}

var consumerName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// CreateForTenant is like [Tokens.Create], but limits the token to a tenant's webhook endpoints.
func (t *Tokens) CreateForTenant(ctx context.Context, name string, tenant Tenant, lifetime time.Duration) (Token, string, error) {
	tenant, err := tenant.checked()
	if err != nil {
		return Token{}, "", err
	}
	return t.Create(ctx, Token{Name: name, Permissions: []string{}, Tenant: &tenant}, lifetime)
}

// checked validates the tenant, and returns a copy with its defaults.
func (t *Tenant) checked() (Tenant, error) {
	tenant := *t
	if err := endpoints.CheckTenant(tenant.Name); err != nil {
		return Tenant{}, err
	}
	if len(tenant.Consumers) == 0 {
		tenant.Consumers = []string{"webhook"}
	}
	for _, consumer := range tenant.Consumers {
		if !consumerName.MatchString(consumer) || CarriesCommands(consumer) {
			return Tenant{}, &mesh.FieldError{Field: "consumer", Reason: fmt.Sprintf("must be a consumer of yours, not %.80q", consumer)}
		}
	}
	return tenant, nil
}

// TenantOf returns the caller's tenant, or nil if the caller is an operator.
func TenantOf(ctx context.Context) *Tenant { return ActorOf(ctx).Tenant() }

// CanSee reports whether an endpoint belongs to the tenant. A nil tenant is an operator, and sees all endpoints.
func (t *Tenant) CanSee(e *endpoints.Endpoint) bool {
	return t == nil || e.Tenant == t.Name && !slices.ContainsFunc(e.Consumers, func(c string) bool { return !slices.Contains(t.Consumers, c) })
}

// These limits keep one tenant from using up shared resources.
const (
	maxTenantEndpoints   = 20
	maxTenantConcurrency = 16
	maxTenantTimeout     = 30 * time.Second
	maxTenantReplay      = 5000 // events in one replay, over all outboxes
)

// Restrict fills in the tenant's defaults for an endpoint, and returns an error if the endpoint has a setting that only
// an operator may choose. old is the endpoint before the change.
func (t *Tenant) Restrict(e, old *endpoints.Endpoint) error {
	wrong := func(field, format string, args ...any) error {
		return &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	if e.Tenant == "" {
		e.Tenant = t.Name
	}
	e.ByTenant = true
	if len(e.Consumers) == 0 {
		e.Consumers = t.Consumers
		if len(t.Consumers) > 1 { // leave the topics consumer out of the default, because it needs exact event types
			e.Consumers = slices.DeleteFunc(slices.Clone(t.Consumers), func(c string) bool { return c == endpoints.TopicsConsumer })
		}
	}
	switch {
	case e.Tenant != t.Name:
		return wrong("tenant", "must be left out, or be %s", t.Name)
	case e.AllTenants:
		return wrong("allTenants", "can be set by an operator only")
	case e.Owner:
		return wrong("owner", "can be set by an operator only")
	case !t.CanSee(e):
		return wrong("consumers", "must be among %v", t.Consumers)
	case e.Transform != old.Transform:
		return wrong("transform", "can be set by an operator only")
	case e.Settings.Concurrency > max(maxTenantConcurrency, old.Settings.Concurrency):
		return wrong("concurrency", "above %d can be set by an operator only", maxTenantConcurrency)
	case e.Settings.RequestTimeout > max(maxTenantTimeout, old.Settings.RequestTimeout):
		return wrong("requestTimeoutSeconds", "above %s can be set by an operator only", maxTenantTimeout)
	}
	return nil
}

// CheckEndpointLimit returns an error if the tenant already has maxTenantEndpoints endpoints. A nil tenant has no
// limit.
func (t *Tenant) CheckEndpointLimit(existing []*endpoints.Endpoint) error {
	own := 0
	for _, e := range existing {
		if t != nil && e.Tenant == t.Name { // also those that only its other tokens see
			own++
		}
	}
	if own >= maxTenantEndpoints {
		return &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("exceeds the limit of %d endpoints: remove one", maxTenantEndpoints)}
	}
	return nil
}

// CheckReplayLimit returns an error if the tenant may not replay so many events at once. A nil tenant has no limit.
func (t *Tenant) CheckReplayLimit(events int) error {
	if t != nil && events > maxTenantReplay {
		return &mesh.FieldError{Field: "from", Reason: fmt.Sprintf("and to span more than %d events: choose a shorter time", maxTenantReplay)}
	}
	return nil
}

// RedactState hides from a tenant the name and reason of an operator who changed an endpoint's state, and the
// events that it may not get.
func (t *Tenant) RedactState(st webhook.State) webhook.State {
	if t == nil {
		return st
	}
	st.Unsent = webhook.Unsent{}
	if !st.ByTenant && st.ChangedBy != "" && st.ChangedBy != webhook.ChangedBySelf {
		st.ChangedBy = "operator"
		st.Reason = ""
	}
	return st
}
