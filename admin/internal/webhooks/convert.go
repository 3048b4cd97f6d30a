package webhooks

import (
	"cmp"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

// endpointFrom converts a request's body to an endpoint. Match, batch size, transform, TLS and OAuth keep
// their values from old if the body omits them.
func endpointFrom(b *client.WebhookEndpointInput, old endpoints.Endpoint) endpoints.Endpoint {
	e := endpoints.Endpoint{
		Name: b.Name, Consumers: b.Consumers, Types: b.EventTypes, MaxRetries: b.MaxRetries, Tenant: b.Tenant, AllTenants: b.AllTenants, NameTypes: b.NameTypes, Ordered: b.Ordered, Unordered: b.Unordered,
		Match: *cmp.Or(b.Match, &old.Match), Batch: cmp.Or(b.BatchSize, old.Batch), Transform: *cmp.Or(b.Transform, &old.Transform),
		Settings: webhook.Endpoint{
			URL: b.Url, Signing: b.SigningEnabled, Scheme: string(b.SignatureScheme), Method: string(b.Method), ContentType: b.ContentType, Headers: b.Headers,
			SuccessMin: b.SuccessStatusMin, SuccessMax: b.SuccessStatusMax, RetryClientErrors: b.RetryClientErrors,
			RequestTimeout: time.Duration(b.RequestTimeoutSeconds) * time.Second, Concurrency: b.Concurrency, Rate: float64(b.RatePerSecond),
			DisableAfter: time.Duration(b.DisableAfterSeconds) * time.Second,
		},
	}
	if t := b.Tls; t == nil {
		e.Settings.TLS = old.Settings.TLS
	} else if *t != (client.WebhookTLS{}) {
		e.Settings.TLS = &webhook.TLS{CA: t.Ca, Certificate: t.Certificate, Key: t.Key}
	}
	if o := b.Oauth; o == nil {
		e.Settings.OAuth = old.Settings.OAuth
	} else if o.TokenUrl+o.ClientId+o.ClientSecret+o.Audience != "" || len(o.Scopes) > 0 {
		e.Settings.OAuth = &webhook.OAuth{TokenURL: o.TokenUrl, ClientID: o.ClientId, ClientSecret: o.ClientSecret, Scopes: o.Scopes, Audience: o.Audience}
	}
	if b.Owner != "" {
		e.Owner = true
		e.Consumers = append(e.Consumers, b.Owner)
	}
	if b.Secret != "" {
		e.Settings.Secrets = []webhook.Secret{{Value: b.Secret}}
	}
	return e
}

// withEndpointFieldNames translates the field names in a validation error to the API's names.
func withEndpointFieldNames(err error) error {
	p := problem.InvalidFields(err)
	if p == nil {
		return err
	}
	names := map[string]string{"types": "eventTypes", "secrets": "secret", "scheme": "signatureScheme", "requestTimeout": "requestTimeoutSeconds", "rate": "ratePerSecond", "disableAfter": "disableAfterSeconds"}
	for i := range p.Errors {
		if name := names[p.Errors[i].Field]; name != "" {
			p.Errors[i].Field = name
		}
	}
	p.Detail = p.Errors[0].Field + " " + p.Errors[0].Detail
	return p
}

// shownEndpoint converts a created or a configured endpoint for a response.
func shownEndpoint(id string, e *endpoints.Endpoint, st *webhook.State) client.WebhookEndpoint {
	if subscription, key, configured := parseConfiguredID(id); configured {
		return configuredEndpointOf(subscription, key, st)
	}
	return endpointOf(e, st)
}

func endpointOf(made *endpoints.Endpoint, st *webhook.State) client.WebhookEndpoint {
	e := made.Shown()
	c := &e.Settings
	to := client.WebhookEndpoint{
		Id: e.ID, Name: e.Name, Url: c.URL, Consumers: e.Consumers, EventTypes: e.Types, Subscription: endpoints.SubscriptionOf(e.ID),
		SigningEnabled: c.Signing == nil || *c.Signing, SignatureScheme: c.Scheme, Method: c.Method, ContentType: c.ContentType, Headers: c.Headers,
		SuccessStatusMin: c.SuccessMin, SuccessStatusMax: c.SuccessMax, RetryClientErrors: c.RetryClientErrors, RequestTimeoutSeconds: int(c.RequestTimeout / time.Second),
		Concurrency: c.Concurrency, RatePerSecond: int(c.Rate), MaxRetries: e.MaxRetries, DisableAfterSeconds: int(c.DisableAfter / time.Second),
		CreatedAt: e.CreatedAt, UpdatedAt: e.UpdatedAt, UpdatedBy: e.UpdatedBy,
		Queued: e.Queued(), Tenant: e.Tenant, AllTenants: e.AllTenants, NamedTypes: e.Named, Ordered: e.Ordered, Match: e.Match, BatchSize: e.Batch, Transform: e.Transform,
	}
	if t := c.TLS; t != nil {
		to.Tls = &client.WebhookTLS{Ca: t.CA, Certificate: t.Certificate, Key: t.Key}
	}
	if o := c.OAuth; o != nil {
		to.Oauth = &client.WebhookOAuth{TokenUrl: o.TokenURL, ClientId: o.ClientID, ClientSecret: o.ClientSecret, Scopes: o.Scopes, Audience: o.Audience}
	}
	if e.Owner {
		to.Owner = e.Consumers[0]
	}
	if to.EventTypes == nil {
		to.EventTypes = []string{}
	}
	for _, secret := range c.Secrets {
		to.Secrets = append(to.Secrets, struct {
			EndsAt time.Time `json:"endsAt,omitempty,omitzero"`
		}{secret.NotAfter})
	}
	return withState(to, st)
}

func configuredEndpointOf(subscription, key string, st *webhook.State) client.WebhookEndpoint {
	id := subscription + "." + key
	return withState(client.WebhookEndpoint{
		Id: id, Name: id, Configured: true, Subscription: subscription, Consumers: []string{}, EventTypes: []string{}, SigningEnabled: true,
	}, st)
}

func withState(to client.WebhookEndpoint, st *webhook.State) client.WebhookEndpoint {
	to.Enabled = !st.Disabled
	to.EnabledReason = st.Reason
	to.EnabledChangedBy = st.ChangedBy
	to.EnabledChangedAt = st.ChangedAt
	to.FailingSince = st.FailingSince
	to.LostSince = st.LostSince
	to.PurgeAt = st.PurgeAt
	if u := st.Unsent; !u.TenantsSince.IsZero() || !u.TypesSince.IsZero() {
		to.Unsent = &client.WebhookUnsent{
			TenantsSince: u.TenantsSince, ChosenAt: u.ChosenAt, Resent: u.Resent, Types: strings.Fields(u.Types), TypesSince: u.TypesSince, AllTypes: u.AllTypes,
		}
	}
	if st.PausedUntil.After(time.Now()) {
		to.PausedUntil = st.PausedUntil
	}
	return to
}

func webhookAttemptOf(a *endpoints.Attempt) client.WebhookAttempt {
	ms := func(d time.Duration) float32 { return float32(d.Microseconds()) / 1000 }
	return client.WebhookAttempt{
		EventId: a.EventID, EventType: a.EventType, Attempt: a.Number, StartedAt: a.StartedAt, ConnectedMs: ms(a.Connected), FirstByteMs: ms(a.FirstByte),
		DurationMs: ms(a.Duration), Status: a.Status, Answer: a.Answer, Location: a.Location, Succeeded: a.Succeeded, ErrorCode: a.ErrorCode, Error: a.Error,
		BatchId: a.BatchID(), HalvedEventIds: render.OrZero(a.Halved), EndpointId: a.Endpoint, RequestHeaders: cmp.Or(a.Request, new(endpoints.Request)).Headers,
	}
}
