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

// An Endpoint is where events are delivered, and how. The zero value of a setting means its
// default; a named endpoint inherits the default endpoint's value.
type Endpoint struct {
	URL string // http or https; default: none
	// Enabled is false for an endpoint that takes nothing for now: its events wait. Default true.
	Enabled *bool

	Secrets []Secret // for signing, the newest first; one of them has no end
	Signing *bool    // default true, which needs a secret
	Scheme  string   // of the signature: [SchemeMesh] (default), [SchemeStandard] or [SchemeBoth]

	Method      string            // POST (default), PUT, PATCH or DELETE
	ContentType string            // default: the event's own, which is application/json unless it says otherwise
	Headers     map[string]string // further ones. They are sent to the URL's own origin alone, not to another that an event or a named endpoint has

	// TLS and OAuth are for this endpoint's own origin: named endpoints do not inherit them, and an event cannot send them elsewhere.
	TLS   *TLS   `json:",omitempty"`
	OAuth *OAuth `json:",omitempty"`

	SuccessMin, SuccessMax int // status codes that mean success; default 200 to 299
	// RetryClientErrors is whether an answer of 4xx is tried again like one of 5xx; if not, the event is a dead letter at once. Default
	// true: receivers are misconfigured, and mended. 408, 425 and 429 are always tried again, 410 never.
	RetryClientErrors *bool

	ConnectTimeout time.Duration // for the name service and the connection; default 5s, 10ms to 1m
	RequestTimeout time.Duration // from the connection to the answer's last byte; default 15s, 10ms to 5m

	BlockPrivateNetworks *bool    // default true; see [ClientConfig].AllowPrivateNetworks
	AllowedHosts         []string // exempt from that, see [ClientConfig]

	Concurrency  int           // requests at once, of this process; default 16, at most 1000
	Rate         float64       // requests a second, of this process; default: no bound
	DisableAfter time.Duration // of nothing but failures, without idle time; default 120h, at least 1m; negative: never
}

var leastDisableAfter = time.Minute

// Schemes of signatures.
const (
	SchemeMesh     = "sha256"   // Webhook-Signature: sha256=<hex>, see [Sign]
	SchemeStandard = "standard" // Standard Webhooks 1.0.0: v1,<base64>, with the header Webhook-Id. It covers neither method nor URL
	SchemeBoth     = "both"     // in one header, with a space between them, as Standard Webhooks has it
)

// A Secret signs until its end. While it is replaced, requests are signed with the old and the new one. It prints as nothing.
type Secret struct {
	Value    string    // at least 8 bytes; of Standard Webhooks: whsec_ and base64 of 24 to 64 random bytes
	NotAfter time.Time // zero: no end
	Scheme   string    `json:",omitempty"` // by which it signs; default: the endpoint's
}

// String hides it.
func (Secret) String() string { return "[secret]" }

// GoString hides it.
func (Secret) GoString() string { return "[secret]" }

// String is the endpoint as people may see it: its host alone.
func (e Endpoint) String() string {
	u, err := url.Parse(e.URL)
	if err != nil || e.URL == "" {
		return "[endpoint]"
	}
	return shown(u)
}

// GoString is String.
func (e Endpoint) GoString() string { return e.String() }

func sameOrigin(a, b string) bool {
	first, err := parseURL(a)
	second, err2 := parseURL(b)
	return a == b || err == nil && err2 == nil && originOf(first) == originOf(second)
}

// or returns e with its unset fields taken from other.
func (e Endpoint) or(other Endpoint) Endpoint {
	e.URL, e.Scheme, e.Method, e.ContentType = cmp.Or(e.URL, other.URL), cmp.Or(e.Scheme, other.Scheme), cmp.Or(e.Method, other.Method), cmp.Or(e.ContentType, other.ContentType)
	e.Enabled, e.Signing = cmp.Or(e.Enabled, other.Enabled), cmp.Or(e.Signing, other.Signing)
	e.RetryClientErrors, e.BlockPrivateNetworks = cmp.Or(e.RetryClientErrors, other.RetryClientErrors), cmp.Or(e.BlockPrivateNetworks, other.BlockPrivateNetworks)
	e.SuccessMin, e.SuccessMax, e.Concurrency = cmp.Or(e.SuccessMin, other.SuccessMin), cmp.Or(e.SuccessMax, other.SuccessMax), cmp.Or(e.Concurrency, other.Concurrency)
	e.ConnectTimeout, e.RequestTimeout = cmp.Or(e.ConnectTimeout, other.ConnectTimeout), cmp.Or(e.RequestTimeout, other.RequestTimeout)
	e.Rate, e.DisableAfter = cmp.Or(e.Rate, other.Rate), cmp.Or(e.DisableAfter, other.DisableAfter)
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

var defaults = Endpoint{
	Enabled: new(true), Signing: new(true), Scheme: SchemeMesh, Method: "POST", SuccessMin: 200, SuccessMax: 299, RetryClientErrors: new(true),
	ConnectTimeout: 5 * time.Second, RequestTimeout: 15 * time.Second, BlockPrivateNetworks: new(true), Concurrency: 16, DisableAfter: 120 * time.Hour,
}

// faults collects the errors of invalid settings.
type faults struct {
	prefix string // of the fields
	errs   []error
}

func (f *faults) check(ok bool, field, reason string, args ...any) {
	if !ok {
		f.errs = append(f.errs, &mesh.FieldError{Field: f.prefix + field, Reason: fmt.Sprintf(reason, args...)})
	}
}

// refuse notes an error whose text holds nothing secret.
func (f *faults) refuse(field string, err error) {
	if r := (*RefusedError)(nil); errors.As(err, &r) {
		f.check(false, field, "cannot be used: %s", r.Reason)
	} else if err != nil {
		f.check(false, field, "cannot be used")
	}
}

// check reports everything that is wrong with settings that are complete, by name.
func (e *Endpoint) check(f *faults) {
	if e.URL != "" {
		_, err := parseURL(e.URL)
		f.refuse("url", err)
	}
	f.check(slices.Contains(methods, e.Method), "method", "must be one of %s, not %.20q", strings.Join(methods, ", "), e.Method)
	f.check(e.ContentType == "" || httpguts.ValidHeaderFieldValue(e.ContentType), "contentType", "is not a valid header value")
	f.refuse("headers", checkHeaders(e.Headers))
	f.check(e.SuccessMin >= 200 && e.SuccessMax <= 599 && e.SuccessMin <= e.SuccessMax, "successStatusMin",
		"and successStatusMax must be a span within 200 to 599, not %d to %d", e.SuccessMin, e.SuccessMax)
	f.check(within(e.ConnectTimeout, 10*time.Millisecond, time.Minute), "connectTimeout", "must be 10ms to 1m, not %s", e.ConnectTimeout)
	f.check(within(e.RequestTimeout, 10*time.Millisecond, 5*time.Minute), "requestTimeout", "must be 10ms to 5m, not %s", e.RequestTimeout)
	f.check(within(e.Concurrency, 1, 1000), "concurrency", "must be 1 to 1000, not %d", e.Concurrency)
	f.check(e.Rate >= 0 && e.Rate <= 1e6, "rate", "must be 0 to 1,000,000 requests a second, not %g", e.Rate)
	f.check(e.DisableAfter < 0 || e.DisableAfter >= leastDisableAfter, "disableAfter", "must be at least 1m, or negative for never, not %s", e.DisableAfter)
	f.check(slices.Contains([]string{SchemeMesh, SchemeStandard, SchemeBoth}, e.Scheme), "scheme", "must be sha256, standard or both, not %.20q", e.Scheme)
	if e.OAuth != nil {
		e.OAuth.check(f, e.Headers)
	}
	if *e.Signing && e.URL != "" {
		f.refuse("secrets", checkSecrets(e.Secrets, e.Scheme))
	}
}

// Validate reports everything that is wrong with an endpoint's settings, as [mesh.FieldError]s joined.
func (e Endpoint) Validate() error { return Config{Endpoint: e}.Validate() }

func within[T cmp.Ordered](v, least, most T) bool { return v >= least && v <= most }

var methods = []string{"POST", "PUT", "PATCH", "DELETE"}

func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, refused("the URL cannot be read") // the error holds it
	}
	_, err = checkURL(u)
	return u, err
}

const leastSecret = 8

func checkSecrets(secrets []Secret, scheme string) error {
	if len(secrets) == 0 {
		return refused("there is no secret to sign with: set one, or turn signing off")
	}
	endless := false
	for _, s := range secrets {
		key, err := keyOf(s.Value)
		switch standard := strings.HasPrefix(s.Value, secretPrefix); {
		case errors.Is(err, errBadSecret):
			return refused("a secret begins with whsec_, but the rest is not base64")
		case standard && (len(key) < 24 || len(key) > 64):
			return refused("a secret that begins with whsec_ must decode to 24 to 64 bytes")
		case !slices.Contains([]string{"", SchemeMesh, SchemeStandard, SchemeBoth}, s.Scheme):
			return refused("a secret's scheme is not sha256, standard or both")
		case !standard && cmp.Or(s.Scheme, scheme) != SchemeMesh:
			return refused("Standard Webhooks needs a secret of whsec_ and base64 of 24 to 64 random bytes")
		case len(s.Value) < leastSecret:
			return refused("a secret is shorter than 8 bytes")
		}
		endless = endless || s.NotAfter.IsZero()
	}
	if !endless {
		return refused("every secret expires: one secret must have no expiry")
	}
	return nil
}

// Headers that are the request's own, or that speak to proxies on the way.
var denied = []string{
	"connection", "content-length", "content-type", "expect", "host", "http2-settings", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade",
}

const mostOwnHeaders, mostOwnHeaderBytes = 64, 16 << 10

// checkHeaders validates user-supplied headers.
func checkHeaders(headers map[string]string) error {
	seen, size := map[string]bool{}, 0
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		lower := strings.ToLower(name)
		size += len(name) + len(headers[name])
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			// Not quoted: it may be a whole header line, with its secret.
			return refused("a header name is empty, or holds a colon, a space or another character that is not allowed")
		case slices.Contains(denied, lower) || strings.HasPrefix(lower, "webhook-") || strings.HasPrefix(lower, "proxy-"):
			return refused(fmt.Sprintf("the header %.60s is reserved", name))
		case !httpguts.ValidHeaderFieldValue(headers[name]):
			return refused(fmt.Sprintf("the header %.60s holds a control character", name))
		case seen[lower]:
			return refused(fmt.Sprintf("the header %.60s appears twice, in different case", name))
		}
		seen[lower] = true
	}
	if len(headers) > mostOwnHeaders || size > mostOwnHeaderBytes {
		return refused("there are more than 64 headers, or they take more than 16 KiB")
	}
	return nil
}
