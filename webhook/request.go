package webhook

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/action"
	"jetmesh/mesh"
)

const headerIdempotencyKey = "Webhook-Idempotency-Key"

// A delivery holds the settings for sending one event: the endpoint's, overridden by the event's headers.
type delivery struct {
	Endpoint
	key           string // the endpoint's key
	url           *url.URL
	client        *Client
	tokens        *tokenSource      // nil without OAuth
	cachedSecrets []string          // result of secretStrings; nil if it must be computed
	eventHeaders  map[string]string // event headers that are sent to an owner; see ownerRequestHeaders

	owner          bool // the receiver is the event's handler, see [Owner]
	skippedByEvent bool // the event has the header webhook.enabled=false
}

// request builds the request for one attempt. All attempts have the same event id and body, but a fresh timestamp and
// signature.
func (d *delivery) request(ctx context.Context, e *mesh.Event, now time.Time) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, d.Method, d.url.String(), bytes.NewReader(e.Payload))
	if err != nil {
		return nil, newRefusedError("the request cannot be made") // do not wrap err: it quotes the URL
	}
	h := make(http.Header, 16+len(d.Headers))
	req.Header = h
	h.Set("User-Agent", "jetmesh")
	for name, value := range d.Headers {
		h.Set(name, value)
	}
	contentType := d.ContentType
	if contentType == "" {
		contentType = e.ContentType
	}
	if contentType == "" {
		contentType = mesh.DefaultContentType
	}
	h.Set("Content-Type", contentType)
	hash := hashOf(e.Payload)
	m := Message{Method: d.Method, Path: req.URL.EscapedPath(), Query: req.URL.RawQuery, Timestamp: now.Unix(), EventID: e.ID, Body: e.Payload}
	for _, automatic := range [...]struct{ name, value string }{
		{HeaderEventID, e.ID},
		{"Webhook-Event-Type", e.Type},
		{"Webhook-Aggregate-Type", e.AggregateType},
		{"Webhook-Aggregate-Id", e.AggregateID},
		{"Webhook-Trace-Id", e.TraceID},
		{HeaderTimestamp, strconv.FormatInt(m.Timestamp, 10)},
		{"Webhook-Content-Sha256", hash},
	} {
		h[automatic.name] = []string{escape(automatic.value)}
	}
	if d.owner {
		h.Set(headerIdempotencyKey, escape(e.MsgID()))
		for name, value := range d.eventHeaders {
			h.Set(name, escape(value))
		}
	} else if id := action.WebhookKey(e); id != "" {
		h.Set(headerIdempotencyKey, id)
	}
	d.setTraceHeaders(ctx, e, h)
	if !*d.Signing {
		return req, nil
	}
	signatures, err := d.signatures(&m, hash, now)
	if err != nil {
		return nil, newRefusedError("the request cannot be signed")
	}
	h.Set(HeaderSignature, strings.Join(signatures, " "))
	if strings.HasPrefix(signatures[0], standardPrefix) {
		h.Set(headerStandardID, e.ID)
	}
	return req, nil
}

// redactRequestHeaders returns a request's headers for the delivery log. It masks configured values, which may be
// passwords, and truncates signatures, which would let a reader replay the request.
func (d *delivery) redactRequestHeaders(h http.Header) map[string]string {
	shown := make(map[string]string, len(h))
	for name, values := range h {
		shown[name] = values[0]
		if strings.HasPrefix(name, EventHeaderPrefix) {
			shown[name] = maskedText
		}
	}
	for name := range d.Headers {
		shown[http.CanonicalHeaderKey(name)] = maskedText
	}
	if text := shown[HeaderSignature]; text != "" {
		signatures := strings.Fields(text)
		for i, s := range signatures {
			signatures[i] = s[:15] + maskedText // a prefix is enough to compare with the receiver's signature
		}
		shown[HeaderSignature] = strings.Join(signatures, " ")
	}
	return shown
}

// setTraceHeaders adds the W3C trace context of this attempt's span, or else of the span that wrote the event. Only an
// owner gets the tracestate, which may reveal details of the sender's systems.
func (d *delivery) setTraceHeaders(ctx context.Context, e *mesh.Event, h http.Header) {
	span := trace.SpanContextFromContext(ctx)
	if !span.IsValid() {
		span, _ = e.SpanContext()
	}
	if !span.IsValid() || h.Get("Traceparent") != "" {
		return
	}
	h.Set("Traceparent", fmt.Sprintf("00-%s-%s-%s", span.TraceID(), span.SpanID(), span.TraceFlags()))
	if state := span.TraceState().String(); d.owner && state != "" {
		h.Set("Tracestate", state)
	}
}

// signatures signs the message with every unexpired secret. Standard Webhooks signatures come first.
func (d *delivery) signatures(m *Message, hash string, now time.Time) (list []string, err error) {
	var own []string
	for _, s := range d.Secrets {
		if !s.NotAfter.IsZero() && !now.Before(s.NotAfter) {
			continue
		}
		key, err := keyOf(s.Value)
		if err != nil {
			return nil, err
		}
		scheme := cmp.Or(s.Scheme, d.Scheme)
		if scheme != SchemeMesh {
			list = append(list, m.signStandard(key))
		}
		if scheme != SchemeStandard {
			signature, err := m.sign(key, hash)
			if err != nil {
				return nil, err
			}
			own = append(own, signature)
		}
	}
	return append(list, own...), nil
}

// escape percent-encodes a header value as CloudEvents does: quotes, percent signs and all bytes other than visible
// ASCII become %XX.
func escape(s string) string {
	plain := func(c byte) bool { return c > ' ' && c < 0x7f && c != '"' && c != '%' }
	begin := 0
	for begin < len(s) && plain(s[begin]) {
		begin++
	}
	if begin == len(s) {
		return s
	}
	var b strings.Builder
	b.WriteString(s[:begin])
	for i := begin; i < len(s); i++ {
		if c := s[i]; plain(c) {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}
