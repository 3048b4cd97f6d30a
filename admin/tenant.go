package admin

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/saga/command"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// A Tenant limits a token to one customer's webhook endpoints and their deliveries. Such a token has no permissions, so an admin server of the
// first release refuses it everything.
type Tenant struct {
	Name      string   `json:"name"`      // see [endpoints.Endpoint].Tenant
	Consumers []string `json:"consumers"` // whose events its endpoints may get; default webhook
}

var consumerName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// CreateForTenant is [Tokens.Create] for a customer.
func (t *Tokens) CreateForTenant(ctx context.Context, name string, tenant Tenant, lifetime time.Duration) (Token, string, error) {
	if err := endpoints.CheckTenant(tenant.Name); err != nil {
		return Token{}, "", err
	}
	if len(tenant.Consumers) == 0 {
		tenant.Consumers = []string{"webhook"}
	}
	for _, consumer := range tenant.Consumers {
		if !consumerName.MatchString(consumer) || consumer == command.BridgeConsumer {
			return Token{}, "", &mesh.FieldError{Field: "consumer", Reason: fmt.Sprintf("must be a consumer of yours, not %.80q", consumer)}
		}
	}
	return t.create(ctx, Token{Name: name, Permissions: []string{}, Tenant: &tenant}, lifetime)
}

// tenantOperations are all that a tenant's token may call, beside tenantJobOperations on jobs that it began. Each one that takes an
// endpoint's id finds it by [service.endpoint], which hides those of others.
var (
	tenantOperations = []string{
		"getMe", "listWebhookEndpoints", "createWebhookEndpoint", "getWebhookEndpoint", "updateWebhookEndpoint", "deleteWebhookEndpoint",
		"enableWebhookEndpoint", "disableWebhookEndpoint", "rotateWebhookSecret", "pingWebhookEndpoint", "listWebhookDeliveries",
		"searchWebhookDeliveries", "getWebhookStats", "redeliverToWebhookEndpoint", "replayToWebhookEndpoint", "listWebhookEventTypes", "getWebhookAsyncAPI",
	}
	tenantJobOperations = []string{"getJob", "cancelJob"}
)

func (x *exchange) authorizeTenant(ctx context.Context) *problem {
	allowed := slices.Contains(tenantOperations, x.op.id)
	if slices.Contains(tenantJobOperations, x.op.id) {
		var err error
		if allowed, err = x.a.Service.Jobs.begunBy(ctx, x.values["id"], x.actor.TokenID); err != nil {
			return problemOf(err)
		}
	}
	if !allowed {
		return problemf(403, codeDenied, "the token is limited to the webhook endpoints of its tenant")
	}
	return nil
}

// tenantOf is nil for an operator.
func tenantOf(ctx context.Context) *Tenant {
	if token := actorOf(ctx).token; token != nil {
		return token.Tenant
	}
	return nil
}

// sees reports whether an endpoint is the tenant's. A nil tenant sees all.
func (t *Tenant) sees(e *endpoints.Endpoint) bool {
	return t == nil || e.Tenant == t.Name && !slices.ContainsFunc(e.Consumers, func(c string) bool { return !slices.Contains(t.Consumers, c) })
}

// Limits per tenant on shared resources.
const (
	tenantEndpoints   = 20
	tenantConcurrency = 16
	tenantTimeout     = 30 * time.Second
	tenantReplay      = 5000 // events of one job
)

// admitEndpoint checks that the caller may set e. old is the zero endpoint for a new one.
func (s *service) admitEndpoint(ctx context.Context, e, old *endpoints.Endpoint) error {
	if e.Owner && slices.Contains(e.Consumers, command.BridgeConsumer) {
		return &mesh.FieldError{Field: "owner", Reason: "is jetmesh's own consumer for commands: name one of yours"}
	}
	t := tenantOf(ctx)
	if t != nil {
		if err := t.limit(e, old); err != nil {
			return err
		}
	}
	return endpoints.CheckReach(ctx, e, s.WebhookClient, t != nil)
}

func (t *Tenant) limit(e, old *endpoints.Endpoint) error {
	wrong := func(field, format string, args ...any) error {
		return &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	if e.Tenant == "" {
		e.Tenant = t.Name
	}
	if len(e.Consumers) == 0 {
		e.Consumers = t.Consumers
	}
	switch {
	case e.Tenant != t.Name:
		return wrong("tenant", "must be left out, or be %s", t.Name)
	case e.Owner:
		return wrong("owner", "can be set by an operator only")
	case !t.sees(e):
		return wrong("consumers", "must be among %v", t.Consumers)
	case e.Transform != old.Transform:
		return wrong("transform", "can be set by an operator only")
	case e.Settings.Concurrency > max(tenantConcurrency, old.Settings.Concurrency):
		return wrong("concurrency", "above %d can be set by an operator only", tenantConcurrency)
	case e.Settings.RequestTimeout > max(tenantTimeout, old.Settings.RequestTimeout):
		return wrong("requestTimeoutSeconds", "above %s can be set by an operator only", tenantTimeout)
	}
	return nil
}

// hasRoom refuses a new endpoint to a tenant that has reached its limit. A nil tenant has none.
func (t *Tenant) hasRoom(existing []*endpoints.Endpoint) error {
	own := 0
	for _, e := range existing {
		if t != nil && t.sees(e) {
			own++
		}
	}
	if own >= tenantEndpoints {
		return &mesh.FieldError{Field: "name", Reason: fmt.Sprintf("exceeds the limit of %d endpoints: remove one", tenantEndpoints)}
	}
	return nil
}

// state is an endpoint's state as the tenant may see it: without an operator's name and reason.
func (t *Tenant) state(st webhook.State) webhook.State {
	if t != nil && !st.ByTenant && st.ChangedBy != "" && st.ChangedBy != webhook.ChangedBySelf {
		st.ChangedBy, st.Reason = "operator", ""
	}
	return st
}

// showEndpoint hides from a tenant who else changed an endpoint: it may have been an operator.
func (a Actor) showEndpoint(e *client.WebhookEndpoint) {
	if a.token != nil && a.token.Tenant != nil && e.UpdatedBy != a.Name {
		e.UpdatedBy = ""
	}
}

// visibleEndpoints returns the endpoints that the caller may see, the oldest first. They must not be modified.
func (s *service) visibleEndpoints(ctx context.Context) ([]*endpoints.Endpoint, error) {
	list, err := s.Endpoints.Current(ctx)
	t := tenantOf(ctx)
	return slices.DeleteFunc(list, func(e *endpoints.Endpoint) bool { return !t.sees(e) }), err
}
