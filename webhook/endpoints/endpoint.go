package endpoints

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/jsx/hookstream"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// An Endpoint is a webhook endpoint that an operator created. It holds secrets: its own String shows none, encoding/json shows all.
type Endpoint struct {
	ID         string   `json:"id"` // made by [Registry.Create]
	Name       string   `json:"name"`
	Consumers  []string `json:"consumers"`       // whose events it is sent; default webhook. They never change
	Types      []string `json:"types,omitempty"` // of which types: order.created, or order.* for all that begin so; none: all
	MaxRetries int      `json:"maxRetries,omitempty"`
	// Owner makes the endpoint the handler of its one consumer, see [webhook.Owner]. It never changes.
	Owner bool `json:"owner,omitempty"`
	// Tenant is the customer whose endpoint this is. It gets only events whose header [TenantHeader] has that value. It never changes.
	Tenant string `json:"tenant,omitempty"`
	// Match are further headers that an event must have, with these values.
	Match map[string]string `json:"match,omitempty"`
	// Ordered sends the events of an aggregate one at a time; a failed one blocks its followers. It never changes.
	Ordered bool `json:"ordered,omitempty"`
	// Batch is how many events one request may hold, up to 100, see [webhook.BatchType].
	Batch int `json:"batch,omitempty"`
	// Transform is a CEL expression over event and data. Its value is sent in place of the payload; null sends nothing.
	Transform string `json:"transform,omitempty"`

	// The registry sets the next three.

	// QueuedAt is the time from which published events go to the endpoint's queue; zero: it has a durable.
	QueuedAt time.Time `json:"queuedAt,omitzero"`
	// Draining says that its durable still delivers the events from before QueuedAt.
	Draining bool `json:"draining,omitempty"`
	// DefaultScheme says that Settings.Scheme was left unset: secrets that begin with whsec_ sign by both schemes, others by sha256.
	DefaultScheme bool `json:"defaultScheme,omitempty"`

	Settings webhook.Endpoint `json:"settings"` // without those about what may be reached, which are the process's

	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
	UpdatedBy string    `json:"updatedBy,omitempty"`
	Revision  uint64    `json:"-"` // in the bucket
}

// StateKey is the name under which [webhook.States] know the only endpoint of a subscription.
const StateKey = "default"

const subscriptionPrefix = hookstream.QueuePrefix

// SubscriptionOf is the name of the tap of the endpoint with that id.
func SubscriptionOf(id string) string { return subscriptionPrefix + id }

// IDOf is the inverse of [SubscriptionOf]; ok is false for a subscription of other origin.
func IDOf(subscription string) (id string, ok bool) {
	return strings.CutPrefix(subscription, subscriptionPrefix)
}

// Hidden stands for a secret where an endpoint is shown. In an update, it keeps the stored value.
const Hidden = "…"

// Shown is the endpoint as people may see it: of its URL the host, of its headers the names, and of its secrets when they end.
func (e Endpoint) Shown() Endpoint {
	e.Settings.URL = e.Settings.String()
	e.Settings.Headers = maps.Clone(e.Settings.Headers)
	for name := range e.Settings.Headers {
		e.Settings.Headers[name] = Hidden
	}
	e.Settings.Secrets = slices.Clone(e.Settings.Secrets)
	for i := range e.Settings.Secrets {
		e.Settings.Secrets[i].Value = Hidden
	}
	if t := e.Settings.TLS; t != nil && t.Key != "" {
		e.Settings.TLS = &webhook.TLS{CA: t.CA, Certificate: t.Certificate, Key: Hidden}
	}
	if o := e.Settings.OAuth; o != nil {
		e.Settings.OAuth = new(*o)
		e.Settings.OAuth.TokenURL, e.Settings.OAuth.ClientSecret = webhook.Endpoint{URL: o.TokenURL}.String(), Hidden
	}
	return e
}

// keepHidden restores masked values, and secrets where none are given. Headers are for the host that
// they were given for: otherwise anyone who may change an endpoint could read them.
func (e *Endpoint) keepHidden(old *Endpoint) {
	if e.Settings.URL == old.Settings.String() {
		e.Settings.URL = old.Settings.URL
	}
	e.Settings.Headers = maps.Clone(e.Settings.Headers)
	sameHost := e.Settings.String() == old.Settings.String()
	for name, value := range e.Settings.Headers {
		if before, had := old.Settings.Headers[name]; had && sameHost && value == Hidden {
			e.Settings.Headers[name] = before
		}
	}
	if t, before := e.Settings.TLS, old.Settings.TLS; t != nil && before != nil && sameHost && t.Key == Hidden {
		e.Settings.TLS = &webhook.TLS{CA: t.CA, Certificate: t.Certificate, Key: before.Key}
	}
	if before := old.Settings.OAuth; e.Settings.OAuth != nil && before != nil {
		o := *e.Settings.OAuth
		if o.TokenURL == old.Shown().Settings.OAuth.TokenURL {
			o.TokenURL = before.TokenURL
		}
		if sameHost && o.TokenURL == before.TokenURL && o.ClientSecret == Hidden {
			o.ClientSecret = before.ClientSecret
		}
		e.Settings.OAuth = &o
	}
	if len(e.Settings.Secrets) == 0 {
		e.Settings.Secrets = old.Settings.Secrets
	}
}

const mostConsumers, mostTypes, mostMatches = 20, 100, 10

var (
	consumerName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	headerName   = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,128}$`)
	typePattern  = regexp.MustCompile(`^([A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*(\.?\*)?|\*)$`)
)

// complete fills in defaults and reports invalid fields.
func (e *Endpoint) complete() error {
	var errs []error
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)})
	}
	if e.Name == "" || len(e.Name) > 128 || strings.ContainsFunc(e.Name, func(r rune) bool { return r < ' ' || r == 0x7f || r == '\ufffd' }) {
		wrong("name", "must be 1 to 128 bytes of text in one line")
	}
	if len(e.Consumers) == 0 {
		e.Consumers = []string{"webhook"}
	}
	e.Consumers = slices.Compact(slices.Sorted(slices.Values(e.Consumers)))
	if i := slices.IndexFunc(e.Consumers, func(c string) bool { return !consumerName.MatchString(c) }); i >= 0 {
		wrong("consumers", "must each be 1 to 64 of A-Z a-z 0-9 _ -, not %.80q", e.Consumers[i])
	}
	if i := slices.IndexFunc(e.Types, func(t string) bool { return len(t) > 128 || !typePattern.MatchString(t) }); i >= 0 {
		wrong("types", "must each be a type like order.created, or a prefix like order.*, not %.80q", e.Types[i])
	}
	if len(e.Consumers) > mostConsumers || len(e.Types) > mostTypes {
		wrong("consumers", "are limited to %d, and types to %d", mostConsumers, mostTypes)
	}
	if e.Owner && (len(e.Consumers) > 1 || len(e.Types) > 0 || len(e.Headers()) > 0 || e.Batch > 1) {
		wrong("owner", "gets every event of one consumer, one per request: leave out other consumers, filters and batches")
	}
	if e.Tenant != "" {
		errs = append(errs, CheckTenant(e.Tenant))
	}
	for name, value := range e.Match {
		if !headerName.MatchString(name) || name == TenantHeader || strings.HasPrefix(strings.ToLower(name), "webhook.") || value == "" || len(e.Match) > mostMatches {
			wrong("match", "must be up to %d headers of events, each with a value, and neither tenant nor webhook.*; not %.60q", mostMatches, name)
			break
		}
	}
	if e.Batch < 0 || e.Batch > 100 {
		wrong("batchSize", "must be 1 to 100, not %d", e.Batch)
	}
	if _, err := compile(e.Transform); err != nil {
		wrong("transform", "is not a valid CEL expression over event and data: %.300s", err)
	}
	if o := e.Settings.OAuth; o != nil && strings.HasSuffix(o.TokenURL, Hidden) {
		wrong("oauth.tokenUrl", "is a masked value: give the full URL")
	}
	if e.DefaultScheme {
		e.Settings.Scheme = schemeFor(e.Settings.Secrets)
	}
	e.setSecretSchemes()
	if e.MaxRetries < 0 || e.MaxRetries > 1000 {
		wrong("maxRetries", "must be 0 (the default, 300) to 1000, not %d", e.MaxRetries)
	}
	if e.Settings.URL == "" {
		wrong("url", "is missing")
	} else if strings.HasSuffix(e.Settings.URL, Hidden) {
		wrong("url", "is a masked value: give the full URL")
	}
	for name, value := range e.Settings.Headers {
		if value == Hidden {
			wrong("headers", "have only a masked value for %.60q: give the value again, also when the URL leads to another host", name)
		}
	}
	return errors.Join(append(errs, e.Settings.Validate())...)
}

// setSecretSchemes gives each of mixed secrets its own scheme. The endpoint's stays sha256, because earlier releases refuse to run an
// endpoint whose scheme does not suit every secret.
func (e *Endpoint) setSecretSchemes() {
	secrets := slices.Clone(e.Settings.Secrets)
	for i := range secrets {
		if secrets[i].Scheme = ""; e.DefaultScheme && e.Settings.Scheme == "" {
			secrets[i].Scheme = schemeFor(secrets[i : i+1])
		}
	}
	e.Settings.Secrets = secrets
}

// Warnings say why a valid endpoint may not work as its author expects. before is the endpoint before a change, or the zero value.
func (e *Endpoint) Warnings(before *Endpoint) (warnings []string) {
	if text := divisionWarning(e.Transform); text != "" {
		warnings = append(warnings, text)
	}
	if e.DefaultScheme && before.newestIsStandard() && !e.newestIsStandard() {
		warnings = append(warnings, "the new secret does not begin with whsec_, so v1 signatures and the header Webhook-Id end with the old secret. "+
			"If the receiver verifies Standard Webhooks, rotate to a whsec_ secret")
	}
	return warnings
}

func (e *Endpoint) newestIsStandard() bool {
	return len(e.Settings.Secrets) > 0 && schemeFor(e.Settings.Secrets[:1]) != ""
}

// schemeFor signs by Standard Webhooks too, if the secrets allow it.
func schemeFor(secrets []webhook.Secret) string {
	if len(secrets) == 0 || slices.ContainsFunc(secrets, func(s webhook.Secret) bool { return !strings.HasPrefix(s.Value, "whsec_") }) {
		return ""
	}
	return webhook.SchemeBoth
}
