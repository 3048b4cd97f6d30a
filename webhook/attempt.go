package webhook

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"jetmesh/internal/text/clip"
	"jetmesh/mesh"
)

// Error codes for events that were not delivered. They are stored like the codes of package mesh, so renaming one
// breaks filters and alerts.
const (
	CodeStatus      = "webhook_status"      // the response had a failure status
	CodeGone        = "webhook_gone"        // the response was 410 Gone, which disables the endpoint
	CodeNetwork     = "webhook_network"     // the response was missing or incomplete
	CodeTimeout     = "webhook_timeout"     // the response did not finish in time
	CodeRefused     = "webhook_refused"     // the URL, its address or a header is not allowed
	CodeOAuth       = "webhook_oauth"       // no access token could be obtained
	CodeTransform   = "webhook_transform"   // the endpoint's transformation failed on the event
	CodeNoEndpoint  = "webhook_no_endpoint" // no endpoint is configured for the event
	CodeDisabled    = "webhook_disabled"    // not sent: the endpoint is disabled
	CodeUnavailable = "webhook_unavailable" // not sent: the endpoint keeps failing, or asked for a pause
	CodeBusy        = "webhook_busy"        // not sent: the endpoint is at its concurrency or rate limit
)

// An Attempt is one request and its result.
type Attempt struct {
	Endpoint string // the endpoint's key
	Host     string // the scheme and host of the endpoint's URL
	EventID  string
	Type     string // the event's type
	Number   int    // the event's attempt number, starting at 1

	StartedAt time.Time
	Connected time.Duration // time to get a connection; 0 if there was none
	FirstByte time.Duration // time to the first response byte; 0 if there was none
	Duration  time.Duration // time to the end of the attempt

	Status   int    // the HTTP status; 0 if there was no response
	Answer   string // the first KiB of the response body, with control characters and secrets removed
	Location string // the redirect target, with its query and secrets removed
	Err      error  // nil on success; a [mesh.PermanentError] if retrying is pointless

	retryAfter time.Duration      // from the Retry-After header
	request    *map[string]string // the headers sent; a pointer keeps Attempt comparable
	halved     *[]string          // the event ids of a batch that was split; a pointer keeps Attempt comparable
}

// Halved returns the event ids of a batch that the receiver rejected and that was then resent in two halves. Such an
// attempt has the batch's id and [BatchType], and does not count as an attempt for any of its events. For all other
// attempts Halved returns nil.
func (a *Attempt) Halved() []string {
	if a.halved == nil {
		return nil
	}
	return *a.halved
}

// RequestHeaders returns the headers that were sent. The values of configured headers and of the event's headers are
// masked, and signatures are truncated.
func (a *Attempt) RequestHeaders() map[string]string {
	if a.request == nil {
		return nil
	}
	return *a.request
}

const (
	maxResponseRead    = 64 << 10 // bytes of a response body that are read, so that the connection can be reused
	maxResponseScanned = 8 << 10  // bytes of a response body that are scanned for secrets
	maxResponseKept    = 1 << 10
)

// String describes the attempt for the delivery log.
func (a *Attempt) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s (%s) ", a.Endpoint, a.Host)
	ms := func(d time.Duration) string { return d.Round(time.Millisecond).String() }
	switch {
	case a.Status == 0:
		fmt.Fprintf(&b, "gave no answer in %s", ms(a.Duration))
	default:
		fmt.Fprintf(&b, "answered %d in %s (connected after %s, first byte after %s)", a.Status, ms(a.Duration), ms(a.Connected), ms(a.FirstByte))
	}
	if a.Location != "" {
		fmt.Fprintf(&b, ", a redirect to %s that is not followed", a.Location)
	}
	if a.Answer != "" {
		fmt.Fprintf(&b, ": %s", a.Answer)
	}
	return b.String()
}

// An attemptError describes why an attempt failed or was not made.
type attemptError struct {
	code       string
	text       string
	eventFault bool // the failure is probably caused by the event, not by the endpoint
	// ownerRejected is true if an [Owner] endpoint answered 410 or 422. That rejects the event, and shows that the
	// endpoint is healthy.
	ownerRejected bool
	breakerOpen   bool // the circuit breaker blocked the request
}

func (e *attemptError) Error() string     { return e.text }
func (e *attemptError) ErrorCode() string { return e.code }

func newAttemptError(code, format string, args ...any) error {
	return &attemptError{code: code, text: fmt.Sprintf(format, args...)}
}

// send makes one attempt. The endpoint's timeouts bound it, however the receiver behaves.
func (d *delivery) send(ctx context.Context, e *mesh.Event, number int) *Attempt {
	a := &Attempt{Endpoint: d.key, Host: d.url.Scheme + "://" + d.url.Host, EventID: e.ID, Type: e.Type, Number: number, StartedAt: time.Now()}
	if d.owner && len(e.Headers) > 0 {
		d = new(*d)
		d.eventHeaders = ownerRequestHeaders(e.Headers)
		d.cachedSecrets = nil
	}
	if d.tokens != nil {
		token, err := d.tokens.get(ctx)
		if err != nil {
			if answer, ok := errors.AsType[*tokenRefusal](err); ok {
				a.retryAfter = answer.retryAfter
			}
			a.Duration = time.Since(a.StartedAt)
			a.Err = newAttemptError(CodeOAuth, "%s (%s) got no OAuth token: %s", d.key, a.Host, d.redact([]byte(err.Error())))
			return a
		}
		d = new(*d)
		d.Headers = joinHeaders(d.Headers, map[string]string{"Authorization": "Bearer " + token})
		d.cachedSecrets = nil
		defer func() {
			if a.Status == http.StatusUnauthorized || a.Status == http.StatusForbidden { // some gateways answer a revoked token with 403
				d.tokens.invalidate(token)
			}
		}()
	}
	header, err := d.exchange(ctx, e, a)
	a.Duration = time.Since(a.StartedAt)
	if err == nil {
		a.Err = d.classifyResponse(a, header)
	} else {
		a.Err = d.transportError(a, err)
	}
	return a
}

var errAttemptTimeout = errors.New("timed out")

// exchange sends the request and reads the response.
func (d *delivery) exchange(ctx context.Context, e *mesh.Event, a *Attempt) (http.Header, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(2*d.ConnectTimeout, func() { cancel(errAttemptTimeout) }) // one timeout for TCP, one for TLS
	defer timer.Stop()
	var connected, firstByte atomic.Int64 // atomic because trace hooks may run after Do returns
	defer func() {
		a.Connected = time.Duration(connected.Load())
		a.FirstByte = time.Duration(firstByte.Load())
	}()
	req, err := d.request(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) {
			if connected.CompareAndSwap(0, max(int64(time.Since(a.StartedAt)), 1)) {
				timer.Reset(d.RequestTimeout)
			}
		},
		GotFirstResponseByte: func() { firstByte.Store(int64(time.Since(a.StartedAt))) },
	}), e, a.StartedAt)
	if err != nil {
		return nil, err
	}
	a.request = new(d.redactRequestHeaders(req.Header))
	answer, err := d.client.Do(req)
	if err == nil {
		defer answer.Body.Close()
		a.Status = answer.StatusCode
		if a.Status < 200 {
			return answer.Header, nil // the body of a 101 response is the raw connection, which ignores timeouts
		}
		var body []byte
		body, err = io.ReadAll(io.LimitReader(answer.Body, maxResponseRead))
		a.Answer = d.redact(body)
		if err == nil {
			return answer.Header, nil
		}
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return nil, err
}

// transportError classifies an error that prevented a complete response.
func (d *delivery) transportError(a *Attempt, err error) error {
	refusal, timeout := (*RefusedError)(nil), net.Error(nil)
	switch {
	case errors.As(err, &refusal):
		return mesh.Permanent(newAttemptError(CodeRefused, "%s (%s) %s", d.key, a.Host, refusal))
	case errors.Is(err, errAttemptTimeout), errors.As(err, &timeout) && timeout.Timeout():
		return newAttemptError(CodeTimeout, "%s: timed out", a)
	}
	return newAttemptError(CodeNetwork, "%s: %s", a, d.redact([]byte(err.Error()))) // err may quote the receiver's response
}

// classifyResponse returns nil for a success status, and otherwise a retryable or a permanent error.
func (d *delivery) classifyResponse(a *Attempt, header http.Header) error {
	status := a.Status
	if status >= d.SuccessMin && status <= d.SuccessMax {
		return nil
	}
	if status >= 300 && status < 400 {
		a.Location = d.redactLocation(header.Get("Location"))
	}
	err := &attemptError{code: CodeStatus, text: a.String(), eventFault: slices.Contains(eventFaultStatuses, status)}
	switch {
	case d.owner && (status == http.StatusGone || status == http.StatusUnprocessableEntity):
		err.eventFault, err.ownerRejected = true, true // the handler rejects this event; the endpoint stays enabled
		return mesh.Permanent(err)
	case status == http.StatusGone:
		return mesh.Permanent(newAttemptError(CodeGone, "%s", a))
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable:
		a.retryAfter = retryAfter(header.Get("Retry-After"), time.Now())
		return err
	case status == http.StatusRequestTimeout, status == http.StatusTooEarly, status < 400, status >= 500:
		return err
	case *d.RetryClientErrors, status == http.StatusUnauthorized && d.tokens != nil: // a retry fetches a new token
		return err
	}
	return mesh.Permanent(err)
}

// redactLocation returns a redirect target without its query, where login pages often put tokens.
func (d *delivery) redactLocation(value string) string {
	u, err := url.Parse(value)
	if err != nil {
		return ""
	}
	u.User = nil
	u.RawQuery = ""
	u.Fragment = ""
	return d.redact([]byte(u.String()))
}

// eventFaultStatuses are the statuses that usually concern one event, not the endpoint as a whole.
var eventFaultStatuses = []int{
	http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
	http.StatusRequestHeaderFieldsTooLarge,
}

const maxRetryAfter = time.Hour

// retryAfter parses a Retry-After header, in seconds or as a date, capped at maxRetryAfter. It returns 0 for an invalid
// value.
func retryAfter(value string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(max(at.Sub(now), 0), maxRetryAfter)
	}
	return 0
}

const hiddenSecret = "[secret]"

// redact returns the start of a response body in a form that is safe to log. It removes secrets, because receivers
// often echo the request.
func (d *delivery) redact(body []byte) string {
	if len(body) == 0 {
		return ""
	}
	cut := len(body) > maxResponseScanned
	text := string(body[:min(len(body), maxResponseScanned)])
	longest := 0
	for _, secret := range d.secretStrings() {
		text = strings.ReplaceAll(text, secret, hiddenSecret)
		longest = max(longest, len(secret))
	}
	if cut { // the cut may have left part of a secret at the end
		text = text[:max(len(text)-longest, 0)]
	}
	text = strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r):
			return '\ufffd'
		}
		return r
	}, strings.ToValidUTF8(text, "\ufffd"))
	return clip.Raw(strings.Join(strings.Fields(text), " "), maxResponseKept)
}

// secretStrings returns the parts of a request that must not be logged, in every encoding in which a receiver may echo
// them. Values too short to be secrets are skipped. The longest strings come first, because one may be a prefix of
// another.
func (d *delivery) secretStrings() []string {
	if d.cachedSecrets != nil {
		return d.cachedSecrets
	}
	list := []string{}
	add := func(text string, minLen int) {
		if len(text) < minLen {
			return
		}
		list = append(list, text, url.QueryEscape(text), url.PathEscape(text), html.EscapeString(text))
		if quoted, err := json.Marshal(text); err == nil {
			list = append(list, string(quoted[1:len(quoted)-1]))
		}
		list = append(list, strings.NewReplacer(`\`, `\\`, `"`, `\"`, `/`, `\/`).Replace(text))
	}
	for _, s := range d.Secrets {
		add(s.Value, 1)
		add(strings.TrimPrefix(s.Value, secretPrefix), 1)
	}
	urls := []*url.URL{d.url}
	if o := d.OAuth; o != nil {
		add(o.ClientSecret, 1)
		add(base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(o.ClientID)+":"+url.QueryEscape(o.ClientSecret))), 1)
		if u, err := url.Parse(o.TokenURL); err == nil {
			urls = append(urls, u)
		}
	}
	for _, value := range d.eventHeaders {
		add(value, 8)
		add(escape(value), 8)
	}
	for _, value := range d.Headers {
		add(value, 8)
		for part := range strings.FieldsSeq(value) {
			add(part, 12)
		}
		if user, password, ok := (&http.Request{Header: http.Header{"Authorization": {value}}}).BasicAuth(); ok {
			add(user+":"+password, 4)
			add(password, 4)
		}
	}
	for _, u := range urls {
		add(u.RawQuery, 4)
		for _, values := range u.Query() {
			for _, value := range values {
				add(value, 4)
			}
		}
		for pair := range strings.SplitSeq(u.RawQuery, "&") {
			_, value, _ := strings.Cut(pair, "=")
			add(value, 4)
		}
		add(u.EscapedPath(), 16)
		for part := range strings.SplitSeq(u.Path, "/") {
			add(part, 16)
		}
	}
	slices.SortFunc(list, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), strings.Compare(a, b)) })
	return slices.Compact(list)
}
