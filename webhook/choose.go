package webhook

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"jetmesh/mesh"
)

// Control headers: event headers that set how the event is delivered. They are case-insensitive, and are never sent.
const (
	controlHeaderPrefix = "webhook."
	headerEndpointKey   = "webhook.endpoint-key"
	headerEndpoint      = "webhook.endpoint"
	headerSecret        = "webhook.secret"
	headerMethod        = "webhook.method"
	headerContentType   = "webhook.content-type"
	headerSigning       = "webhook.signing-enabled"
	headerEnabled       = "webhook.enabled"
	extraHeaderPrefix   = "webhook.header."
)

// resolveDelivery picks the event's endpoint and its limiter (lane), and applies the event's control headers to the
// endpoint's settings.
func (h *handler) resolveDelivery(e *mesh.Event) (*delivery, *lane, error) {
	own, headers := splitEventHeaders(e)
	key, err := h.keyFor(e, own)
	if err != nil {
		return nil, nil, err
	}
	base := h.endpoints[key]
	if len(own) == 0 && len(headers) == 0 && base.url != nil {
		return &base.delivery, base.lane, nil
	}
	d := base.delivery
	d.cachedSecrets = nil
	var f fieldErrors
	if name := unknownHeader(own); name != "" {
		f.check(false, name, "is not a known webhook header")
	}
	if h.cfg.RefuseOverrides {
		for _, name := range []string{headerEndpoint, headerSecret, headerSigning} {
			f.check(own[name] == "", name, "is not allowed: overrides by event headers are turned off")
		}
	}
	flag := func(name string, to **bool) {
		if text := own[name]; text != "" {
			value, err := strconv.ParseBool(text)
			f.check(err == nil, name, "must be true or false, not %.20q", text)
			*to = &value
		}
	}
	flag(headerSigning, &d.Signing)
	flag(headerEnabled, &d.Enabled)
	d.skippedByEvent = !*d.Enabled && own[headerEnabled] != ""
	if text := own[headerMethod]; text != "" {
		d.Method = strings.ToUpper(text)
	}
	if text := own[headerContentType]; text != "" {
		d.ContentType = text
	}
	if text := own[headerSecret]; text != "" {
		d.Secrets = []Secret{{Value: text}}
	}
	l := base.lane
	if text := own[headerEndpoint]; text != "" {
		d.URL = text
		u, err := parseURL(text)
		f.addRefusal(headerEndpoint, err)
		if err == nil && (base.url == nil || originOf(u) != originOf(base.url)) {
			f.check(d.TLS == nil && d.OAuth == nil, headerEndpoint, "names another host than the one that the endpoint's credentials are for")
			d.Headers = nil // configured headers may hold credentials, which must not go to another host
			l = h.adHocLane(u, &d.Endpoint)
		}
		d.url = u
	}
	d.Headers = joinHeaders(d.Headers, headers)
	d.check(&f)
	if len(f.errs) > 0 {
		return nil, nil, mesh.Permanent(newAttemptError(CodeRefused, "endpoint %s: %s", key, oneLine(f.errs)))
	}
	if d.url == nil {
		return nil, nil, newAttemptError(CodeNoEndpoint, "there is no endpoint for event type %s: add an endpoint of that name, or set the default endpoint's URL", e.Type)
	}
	return &d, l, nil
}

// keyFor returns the key of the event's endpoint: the key in its webhook.endpoint-key header, else its type if an
// endpoint has that key, else the default key.
func (h *handler) keyFor(e *mesh.Event, own map[string]string) (string, error) {
	if key := own[headerEndpointKey]; key != "" {
		if h.endpoints[key] == nil {
			return "", newAttemptError(CodeNoEndpoint, "the event names endpoint %.80q, which is not configured", key)
		}
		return key, nil
	}
	if h.endpoints[e.Type] != nil {
		return e.Type, nil
	}
	return defaultKey, nil
}

// splitEventHeaders returns an event's control headers, with lower-case names, and the request headers that it adds
// with webhook.header.<Name>.
func splitEventHeaders(e *mesh.Event) (own, sent map[string]string) {
	for key, value := range e.Headers {
		switch lower := strings.ToLower(key); {
		case strings.HasPrefix(lower, extraHeaderPrefix):
			sent = withEntry(sent, key[len(extraHeaderPrefix):], value)
		case strings.HasPrefix(lower, controlHeaderPrefix):
			own = withEntry(own, lower, value)
		}
	}
	return own, sent
}

func withEntry(m map[string]string, key, value string) map[string]string {
	if m == nil {
		m = map[string]string{}
	}
	m[key] = value
	return m
}

// joinHeaders merges two sets of headers. If a name is in both, ignoring case, the value in more wins.
func joinHeaders(headers, more map[string]string) map[string]string {
	if len(more) == 0 {
		return headers
	}
	joined := maps.Clone(more)
	taken := map[string]bool{}
	for name := range more {
		taken[strings.ToLower(name)] = true
	}
	for name, value := range headers {
		if !taken[strings.ToLower(name)] {
			joined[name] = value
		}
	}
	return joined
}

func oneLine(errs []error) string {
	texts := make([]string, len(errs))
	for i, err := range errs {
		texts[i] = strings.TrimPrefix(err.Error(), "mesh: ")
	}
	return strings.Join(texts, "; ")
}

// nonSecretHeaders are the control headers whose values are safe to display.
var nonSecretHeaders = []string{headerEndpointKey, headerMethod, headerContentType, headerSigning, headerEnabled}

// ShownHeaders returns an event's headers in a form that is safe to display: secrets are masked, and URLs are reduced
// to their scheme and host.
func ShownHeaders(headers map[string]string) map[string]string {
	var masked map[string]string
	for key, value := range headers {
		lower := strings.ToLower(key)
		switch {
		case lower == headerEndpoint:
			u, err := url.Parse(value)
			value = maskedText
			if err == nil && u.Host != "" {
				value = redactURL(u)
			}
		case !strings.HasPrefix(lower, controlHeaderPrefix), slices.Contains(nonSecretHeaders, lower):
			continue
		default: // mask unknown names too: they may be a misspelt webhook.secret
			value = maskedText
		}
		if masked == nil {
			masked = maps.Clone(headers)
		}
		masked[key] = value
	}
	if masked == nil {
		return headers
	}
	return masked
}

// unknownHeader returns the first control header that is not known, probably a typo, or "" if there is none.
func unknownHeader(own map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if name != headerEndpoint && name != headerSecret && !slices.Contains(nonSecretHeaders, name) {
			return name
		}
	}
	return ""
}
