package webhook

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"jetmesh/mesh"
)

// Headers of an event that say how it is delivered. None of them is sent. Their case does not matter.
const (
	headersBegin       = "webhook."
	headerEndpointKey  = "webhook.endpoint-key"
	headerEndpoint     = "webhook.endpoint"
	headerSecret       = "webhook.secret"
	headerMethod       = "webhook.method"
	headerContentType  = "webhook.content-type"
	headerSigning      = "webhook.signing-enabled"
	headerEnabled      = "webhook.enabled"
	headerHeadersBegin = "webhook.header."
)

// choose finds out where an event goes, and how.
func (h *handler) choose(e *mesh.Event) (*delivery, *lane, error) {
	own, headers := ownHeaders(e)
	key, err := h.keyFor(e, own)
	if err != nil {
		return nil, nil, err
	}
	base := h.endpoints[key]
	if len(own) == 0 && len(headers) == 0 && base.url != nil {
		return &base.delivery, base.lane, nil
	}
	d := base.delivery
	d.hides = nil
	var f faults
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
	d.unwanted = !*d.Enabled && own[headerEnabled] != ""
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
		if f.refuse(headerEndpoint, err); err == nil && (base.url == nil || originOf(u) != originOf(base.url)) {
			f.check(d.TLS == nil && d.OAuth == nil, headerEndpoint, "names another host than the one that the endpoint's credentials are for")
			d.Headers = nil // they may hold a password, which is for the endpoint's own host
			l = h.foreign(u, &d.Endpoint)
		}
		d.url = u
	}
	d.Headers = joinHeaders(d.Headers, headers)
	d.check(&f)
	if len(f.errs) > 0 {
		return nil, nil, mesh.Permanent(failure(CodeRefused, "endpoint %s: %s", key, oneLine(f.errs)))
	}
	if d.url == nil {
		return nil, nil, failure(CodeNoEndpoint, "there is no endpoint for event type %s: add an endpoint of that name, or set the default endpoint's URL", e.Type)
	}
	return &d, l, nil
}

// keyFor is the endpoint's key: the key that the event names, else its type, else the default endpoint's.
func (h *handler) keyFor(e *mesh.Event, own map[string]string) (string, error) {
	if key := own[headerEndpointKey]; key != "" {
		if h.endpoints[key] == nil {
			return "", failure(CodeNoEndpoint, "the event names endpoint %.80q, which is not configured", key)
		}
		return key, nil
	}
	if h.endpoints[e.Type] != nil {
		return e.Type, nil
	}
	return defaultKey, nil
}

// ownHeaders are an event's headers about its delivery, in lower case, and those that it wants to be sent.
func ownHeaders(e *mesh.Event) (own, sent map[string]string) {
	for key, value := range e.Headers {
		switch lower := strings.ToLower(key); {
		case strings.HasPrefix(lower, headerHeadersBegin):
			sent = with(sent, key[len(headerHeadersBegin):], value)
		case strings.HasPrefix(lower, headersBegin):
			own = with(own, lower, value)
		}
	}
	return own, sent
}

func with(m map[string]string, key, value string) map[string]string {
	if m == nil {
		m = map[string]string{}
	}
	m[key] = value
	return m
}

// joinHeaders lets more take the place of those of the same name.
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

// plainHeaders hold no secret.
var plainHeaders = []string{headerEndpointKey, headerMethod, headerContentType, headerSigning, headerEnabled}

// ShownHeaders are an event's headers as people may see them: without secrets, and without more of a URL than its host.
func ShownHeaders(headers map[string]string) map[string]string {
	var shownOnes map[string]string
	for key, value := range headers {
		lower := strings.ToLower(key)
		switch {
		case lower == headerEndpoint:
			u, err := url.Parse(value)
			if value = hidden; err == nil && u.Host != "" {
				value = shown(u)
			}
		case !strings.HasPrefix(lower, headersBegin), slices.Contains(plainHeaders, lower):
			continue
		default: // also one that is misspelt
			value = hidden
		}
		if shownOnes == nil {
			shownOnes = maps.Clone(headers)
		}
		shownOnes[key] = value
	}
	if shownOnes == nil {
		return headers
	}
	return shownOnes
}

// unknownHeader finds an unknown webhook header: most likely it is misspelt.
func unknownHeader(own map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if name != headerEndpoint && name != headerSecret && !slices.Contains(plainHeaders, name) {
			return name
		}
	}
	return ""
}
