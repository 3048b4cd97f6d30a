package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"jetmesh/mesh"
)

// An Endpoint says where and how events are delivered. A zero field means its default. A named endpoint inherits zero
// fields from the default endpoint.
type Endpoint struct {
	URL string // the receiver's http or https URL; default: none
	// Enabled, if false, stops deliveries to the endpoint, and its events wait. Default true.
	Enabled *bool

	Secrets []Secret // signing secrets, newest first; at least one must have no NotAfter
	Signing *bool    // whether requests are signed; default true, which needs a secret
	Scheme  string   // the signature scheme: [SchemeMesh] (default), [SchemeStandard] or [SchemeBoth]

	Method      string // POST (default), PUT, PATCH or DELETE
	ContentType string // default: the event's content type, or else application/json
	// Headers are extra request headers. They are sent only to this URL's origin, not to another origin that an event
	// or a named endpoint chooses.
	Headers map[string]string

	// TLS and OAuth apply only to this endpoint's origin: named endpoints do not inherit them, and an event cannot
	// redirect them to another host.
	TLS   *TLS   `json:",omitempty"`
	OAuth *OAuth `json:",omitempty"`

	SuccessMin, SuccessMax int // status codes that mean success; default 200 to 299
	// RetryClientErrors retries 4xx responses like 5xx responses. If false, a 4xx makes the event a dead letter at
	// once. Default true, because a 4xx often comes from a misconfigured receiver that is fixed later. 408, 425 and 429
	// are always retried, and 410 never.
	RetryClientErrors *bool

	ConnectTimeout time.Duration // time limit for the DNS lookup and the connection; default 5s, 10ms to 1m
	RequestTimeout time.Duration // time limit from getting a connection to the last response byte; default 15s, 10ms to 5m

	BlockPrivateNetworks *bool    // default true; see [ClientConfig].AllowPrivateNetworks
	AllowedHosts         []string // exempt from BlockPrivateNetworks; see [ClientConfig]

	Concurrency  int           // concurrent requests per process; default 16, at most 1000
	Rate         float64       // requests per second per process; default unlimited
	DisableAfter time.Duration // disable after failing this long, not counting idle time; default 120h, at least 1m; negative: never
}

var minDisableAfter = time.Minute

// Signature schemes.
const (
	SchemeMesh     = "sha256"   // Webhook-Signature: sha256=<hex>, see [Sign]
	SchemeStandard = "standard" // Standard Webhooks 1.0.0: v1,<base64>, with the header Webhook-Id. It covers neither method nor URL
	SchemeBoth     = "both"     // both signatures in one header, separated by a space
)

// A Secret is a signing key with an optional expiry. During a rotation, requests are signed with both the old and the
// new secret. Printing a Secret shows only a placeholder.
type Secret struct {
	Value    string    // at least 8 bytes; for Standard Webhooks, whsec_ plus the base64 of 24 to 64 random bytes
	NotAfter time.Time // when the secret stops signing; zero means never
	Scheme   string    `json:",omitempty"` // overrides the endpoint's Scheme for this secret
}

// String returns a placeholder, to keep the secret out of logs.
func (Secret) String() string { return "[secret]" }

// GoString returns the same placeholder as String.
func (Secret) GoString() string { return "[secret]" }

// String returns only the scheme and host of the endpoint's URL, which are safe to display.
func (e Endpoint) String() string {
	u, err := url.Parse(e.URL)
	if err != nil || e.URL == "" {
		return "[endpoint]"
	}
	return redactURL(u)
}

// GoString returns the same text as String.
func (e Endpoint) GoString() string { return e.String() }

func sameOrigin(a, b string) bool {
	first, err := parseURL(a)
	second, err2 := parseURL(b)
	return a == b || err == nil && err2 == nil && originOf(first) == originOf(second)
}

// withDefaults returns e with its unset fields taken from other.
func (e Endpoint) withDefaults(other Endpoint) Endpoint {
	e.URL = cmp.Or(e.URL, other.URL)
	e.Scheme = cmp.Or(e.Scheme, other.Scheme)
	e.Method = cmp.Or(e.Method, other.Method)
	e.ContentType = cmp.Or(e.ContentType, other.ContentType)
	e.Enabled = cmp.Or(e.Enabled, other.Enabled)
	e.Signing = cmp.Or(e.Signing, other.Signing)
	e.RetryClientErrors = cmp.Or(e.RetryClientErrors, other.RetryClientErrors)
	e.BlockPrivateNetworks = cmp.Or(e.BlockPrivateNetworks, other.BlockPrivateNetworks)
	e.SuccessMin = cmp.Or(e.SuccessMin, other.SuccessMin)
	e.SuccessMax = cmp.Or(e.SuccessMax, other.SuccessMax)
	e.Concurrency = cmp.Or(e.Concurrency, other.Concurrency)
	e.ConnectTimeout = cmp.Or(e.ConnectTimeout, other.ConnectTimeout)
	e.RequestTimeout = cmp.Or(e.RequestTimeout, other.RequestTimeout)
	e.Rate = cmp.Or(e.Rate, other.Rate)
	e.DisableAfter = cmp.Or(e.DisableAfter, other.DisableAfter)
	if e.Secrets == nil {
		e.Secrets = other.Secrets
	}
	if e.Headers == nil && (other.URL == "" || sameOrigin(e.URL, other.URL)) {
		e.Headers = other.Headers
	}
	if e.AllowedHosts == nil {
		e.AllowedHosts = other.AllowedHosts
	}
	return e
}

var endpointDefaults = Endpoint{
	Enabled: new(true), Signing: new(true), Scheme: SchemeMesh, Method: "POST", SuccessMin: 200, SuccessMax: 299, RetryClientErrors: new(true),
	ConnectTimeout: 5 * time.Second, RequestTimeout: 15 * time.Second, BlockPrivateNetworks: new(true), Concurrency: 16, DisableAfter: 120 * time.Hour,
}

// fieldErrors collects a mesh.FieldError for each invalid setting.
type fieldErrors struct {
	prefix string // prepended to each field name
	errs   []error
}

func (f *fieldErrors) check(ok bool, field, reason string, args ...any) {
	if !ok {
		f.errs = append(f.errs, &mesh.FieldError{Field: f.prefix + field, Reason: fmt.Sprintf(reason, args...)})
	}
}

// addRefusal records err, if it is not nil. It quotes only the reason of a RefusedError, because other errors may
// contain secrets.
func (f *fieldErrors) addRefusal(field string, err error) {
	if r := (*RefusedError)(nil); errors.As(err, &r) {
		f.check(false, field, "cannot be used: %s", r.Reason)
	} else if err != nil {
		f.check(false, field, "cannot be used")
	}
}

// check records every invalid setting in f. The defaults must already have been applied.
func (e *Endpoint) check(f *fieldErrors) {
	if e.URL != "" {
		_, err := parseURL(e.URL)
		f.addRefusal("url", err)
	}
	f.check(slices.Contains(allowedMethods, e.Method), "method", "must be one of %s, not %.20q", strings.Join(allowedMethods, ", "), e.Method)
	f.check(e.ContentType == "" || httpguts.ValidHeaderFieldValue(e.ContentType), "contentType", "is not a valid header value")
	f.addRefusal("headers", checkHeaders(e.Headers))
	f.check(e.SuccessMin >= 200 && e.SuccessMax <= 599 && e.SuccessMin <= e.SuccessMax, "successStatusMin",
		"and successStatusMax must be a span within 200 to 599, not %d to %d", e.SuccessMin, e.SuccessMax)
	f.check(inRange(e.ConnectTimeout, 10*time.Millisecond, time.Minute), "connectTimeout", "must be 10ms to 1m, not %s", e.ConnectTimeout)
	f.check(inRange(e.RequestTimeout, 10*time.Millisecond, 5*time.Minute), "requestTimeout", "must be 10ms to 5m, not %s", e.RequestTimeout)
	f.check(inRange(e.Concurrency, 1, 1000), "concurrency", "must be 1 to 1000, not %d", e.Concurrency)
	f.check(e.Rate >= 0 && e.Rate <= 1e6, "rate", "must be 0 to 1,000,000 requests a second, not %g", e.Rate)
	f.check(e.DisableAfter < 0 || e.DisableAfter >= minDisableAfter, "disableAfter", "must be at least 1m, or negative for never, not %s", e.DisableAfter)
	f.check(slices.Contains([]string{SchemeMesh, SchemeStandard, SchemeBoth}, e.Scheme), "scheme", "must be sha256, standard or both, not %.20q", e.Scheme)
	if e.OAuth != nil {
		e.OAuth.check(f, e.Headers)
	}
	if *e.Signing && e.URL != "" {
		f.addRefusal("secrets", checkSecrets(e.Secrets, e.Scheme))
	}
}

// Validate checks the endpoint's settings. The error joins a [mesh.FieldError] for each invalid one.
func (e Endpoint) Validate() error { return Config{Endpoint: e}.Validate() }

func inRange[T cmp.Ordered](v, low, high T) bool { return v >= low && v <= high }

var allowedMethods = []string{"POST", "PUT", "PATCH", "DELETE"}

func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, newRefusedError("the URL cannot be read") // do not wrap err: it quotes the URL
	}
	_, err = checkURL(u)
	return u, err
}

const minSecretBytes = 8

func checkSecrets(secrets []Secret, scheme string) error {
	if len(secrets) == 0 {
		return newRefusedError("there is no secret to sign with: set one, or turn signing off")
	}
	endless := false
	for _, s := range secrets {
		key, err := keyOf(s.Value)
		switch standard := strings.HasPrefix(s.Value, secretPrefix); {
		case errors.Is(err, errBadSecret):
			return newRefusedError("a secret begins with whsec_, but the rest is not base64")
		case standard && (len(key) < 24 || len(key) > 64):
			return newRefusedError("a secret that begins with whsec_ must decode to 24 to 64 bytes")
		case !slices.Contains([]string{"", SchemeMesh, SchemeStandard, SchemeBoth}, s.Scheme):
			return newRefusedError("a secret's scheme is not sha256, standard or both")
		case !standard && cmp.Or(s.Scheme, scheme) != SchemeMesh:
			return newRefusedError("Standard Webhooks needs a secret of whsec_ and base64 of 24 to 64 random bytes")
		case len(s.Value) < minSecretBytes:
			return newRefusedError("a secret is shorter than 8 bytes")
		}
		endless = endless || s.NotAfter.IsZero()
	}
	if !endless {
		return newRefusedError("every secret expires: one secret must have no expiry")
	}
	return nil
}

// reservedHeaders cannot be configured: the client sets them itself, or they control the connection and its proxies.
var reservedHeaders = []string{
	"connection", "content-length", "content-type", "expect", "host", "http2-settings", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade",
}

const maxCustomHeaders, maxCustomHeaderBytes = 64, 16 << 10

// checkHeaders validates user-supplied headers.
func checkHeaders(headers map[string]string) error {
	seen, size := map[string]bool{}, 0
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		lower := strings.ToLower(name)
		size += len(name) + len(headers[name])
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			// Do not quote the name: it may be a whole header line, including a secret.
			return newRefusedError("a header name is empty, or holds a colon, a space or another character that is not allowed")
		case slices.Contains(reservedHeaders, lower) || strings.HasPrefix(lower, "webhook-") || strings.HasPrefix(lower, "proxy-"):
			return newRefusedError(fmt.Sprintf("the header %.60s is reserved", name))
		case !httpguts.ValidHeaderFieldValue(headers[name]):
			return newRefusedError(fmt.Sprintf("the header %.60s holds a control character", name))
		case seen[lower]:
			return newRefusedError(fmt.Sprintf("the header %.60s appears twice, in different case", name))
		}
		seen[lower] = true
	}
	if len(headers) > maxCustomHeaders || size > maxCustomHeaderBytes {
		return newRefusedError("there are more than 64 headers, or they take more than 16 KiB")
	}
	return nil
}
