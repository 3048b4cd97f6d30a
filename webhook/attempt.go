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

	"jetmesh/mesh"
)

// Error codes of events that were not delivered. They are stored like those of package mesh: renaming one breaks filters and alerts.
const (
	CodeStatus      = "webhook_status"      // the answer's status means failure
	CodeGone        = "webhook_gone"        // 410: the endpoint is disabled
	CodeNetwork     = "webhook_network"     // no answer, or half of one
	CodeTimeout     = "webhook_timeout"     // the answer had not ended in time
	CodeRefused     = "webhook_refused"     // URL, address or header is not allowed
	CodeOAuth       = "webhook_oauth"       // no access token could be got
	CodeTransform   = "webhook_transform"   // the endpoint's transformation failed on the event
	CodeNoEndpoint  = "webhook_no_endpoint" // none for the event
	CodeDisabled    = "webhook_disabled"    // no attempt: the endpoint is disabled
	CodeUnavailable = "webhook_unavailable" // no attempt: the endpoint fails all the time, or has asked for a pause
	CodeBusy        = "webhook_busy"        // no attempt: the endpoint is slower than its events come
)

// An Attempt is one request and its result.
type Attempt struct {
	Endpoint string // its key
	Host     string // scheme and host
	EventID  string
	Type     string // of the event
	Number   int    // from 1

	StartedAt time.Time
	Connected time.Duration // until there was a connection; 0 if there never was one
	FirstByte time.Duration // until the answer began; 0 if it never did
	Duration  time.Duration // until it had ended

	Status   int    // 0: no answer
	Answer   string // the first KiB of its body, without control characters, and without what the request held of secrets
	Location string // where a redirect points, without its query and without secrets
	Err      error  // nil: success. A [mesh.PermanentError] says that another attempt is in vain

	retryAfter time.Duration      // as the answer asked for
	request    *map[string]string // a pointer keeps attempts comparable
	halved     *[]string          // see Halved
}

// Halved returns the ids of the events of a batch that was refused and sent again in halves. Such an attempt has the batch's id and
// [BatchType], and counts for none of its events. For other attempts Halved returns nil.
func (a *Attempt) Halved() []string {
	if a.halved == nil {
		return nil
	}
	return *a.halved
}

// RequestHeaders are all headers that were sent, without the values of configured ones and of the event's own, and with signatures cut short.
func (a *Attempt) RequestHeaders() map[string]string {
	if a.request == nil {
		return nil
	}
	return *a.request
}

const (
	readAnswer = 64 << 10 // bytes of an answer that are read at most, so that its connection can be used again
	lookAnswer = 8 << 10  // of those, the ones in which secrets are looked for
	keepAnswer = 1 << 10
)

// String is the attempt for the delivery log.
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

// An attemptError is why an attempt failed.
type attemptError struct {
	code  string
	text  string
	event bool // it is likely to be the event's fault, not the endpoint's
	// verdict: an owner has rejected the event as documented, which shows that it works.
	verdict bool
	tripped bool // the circuit breaker allowed no request
}

func (e *attemptError) Error() string     { return e.text }
func (e *attemptError) ErrorCode() string { return e.code }

func failure(code, format string, args ...any) error {
	return &attemptError{code: code, text: fmt.Sprintf(format, args...)}
}

// send makes one attempt. The timeouts end it, whatever the receiver does.
func (d *delivery) send(ctx context.Context, e *mesh.Event, number int) *Attempt {
	a := &Attempt{Endpoint: d.key, Host: d.url.Scheme + "://" + d.url.Host, EventID: e.ID, Type: e.Type, Number: number, StartedAt: time.Now()}
	if d.owner && len(e.Headers) > 0 {
		d = new(*d)
		d.passed, d.hides = passedHeaders(e.Headers), nil
	}
	if d.tokens != nil {
		token, err := d.tokens.get(ctx)
		if err != nil {
			if answer, ok := errors.AsType[*tokenRefusal](err); ok {
				a.retryAfter = answer.retryAfter
			}
			a.Duration, a.Err = time.Since(a.StartedAt), failure(CodeOAuth, "%s (%s) got no OAuth token: %s", d.key, a.Host, d.clean([]byte(err.Error())))
			return a
		}
		d = new(*d)
		d.Headers, d.hides = joinHeaders(d.Headers, map[string]string{"Authorization": "Bearer " + token}), nil
		defer func() {
			if a.Status == http.StatusUnauthorized {
				d.tokens.reject(token)
			}
		}()
	}
	header, err := d.exchange(ctx, e, a)
	a.Duration = time.Since(a.StartedAt)
	if err == nil {
		a.Err = d.judge(a, header)
	} else {
		a.Err = d.fault(a, err)
	}
	return a
}

var errTime = errors.New("timed out")

// exchange sends the request and reads the answer.
func (d *delivery) exchange(ctx context.Context, e *mesh.Event, a *Attempt) (http.Header, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(2*d.ConnectTimeout, func() { cancel(errTime) }) // one for the connection, one for TLS
	defer timer.Stop()
	var connected, firstByte atomic.Int64 // the client may still call when it has returned
	defer func() { a.Connected, a.FirstByte = time.Duration(connected.Load()), time.Duration(firstByte.Load()) }()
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
	a.request = new(d.shownRequest(req.Header))
	answer, err := d.client.Do(req)
	if err == nil {
		defer answer.Body.Close()
		a.Status = answer.StatusCode
		if a.Status < 200 {
			return answer.Header, nil // 101 has no body, but a connection that knows no timeout
		}
		var body []byte
		body, err = io.ReadAll(io.LimitReader(answer.Body, readAnswer))
		a.Answer = d.clean(body)
		if err == nil {
			return answer.Header, nil
		}
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return nil, err
}

// fault says why a response could not be read completely.
func (d *delivery) fault(a *Attempt, err error) error {
	refusal, timeout := (*RefusedError)(nil), net.Error(nil)
	switch {
	case errors.As(err, &refusal):
		return mesh.Permanent(failure(CodeRefused, "%s (%s) %s", d.key, a.Host, refusal))
	case errors.Is(err, errTime), errors.As(err, &timeout) && timeout.Timeout():
		return failure(CodeTimeout, "%s: timed out", a)
	}
	return failure(CodeNetwork, "%s: %s", a, d.clean([]byte(err.Error()))) // it may quote what the receiver sent
}

// judge classifies a response.
func (d *delivery) judge(a *Attempt, header http.Header) error {
	status := a.Status
	if status >= d.SuccessMin && status <= d.SuccessMax {
		return nil
	}
	if status >= 300 && status < 400 {
		a.Location = d.location(header.Get("Location"))
	}
	err := &attemptError{code: CodeStatus, text: a.String(), event: slices.Contains(aboutEvent, status)}
	switch {
	case d.owner && (status == http.StatusGone || status == http.StatusUnprocessableEntity):
		err.event, err.verdict = true, true // the handler rejects this event; the endpoint stays enabled
		return mesh.Permanent(err)
	case status == http.StatusGone:
		return mesh.Permanent(failure(CodeGone, "%s", a))
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable:
		a.retryAfter = retryAfter(header.Get("Retry-After"), time.Now())
		return err
	case status == http.StatusRequestTimeout, status == http.StatusTooEarly, status < 400, status >= 500:
		return err
	case *d.RetryClientErrors, status == http.StatusUnauthorized && d.tokens != nil: // the next attempt has a new token
		return err
	}
	return mesh.Permanent(err)
}

// location is a redirect's target as the log shows it. Login pages put tokens into the query.
func (d *delivery) location(value string) string {
	u, err := url.Parse(value)
	if err != nil {
		return ""
	}
	u.User, u.RawQuery, u.Fragment = nil, "", ""
	return d.clean([]byte(u.String()))
}

// aboutEvent are answers that a receiver gives to one event and not to the next.
var aboutEvent = []int{
	http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
	http.StatusRequestHeaderFieldsTooLarge,
}

const mostRetryAfter = time.Hour

// retryAfter reads seconds or a date, and is 0 for anything else.
func retryAfter(value string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(min(seconds, uint64(mostRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(max(at.Sub(now), 0), mostRetryAfter)
	}
	return 0
}

const hiddenSecret = "[secret]"

// clean is the beginning of an answer as people may see it: receivers send back what they were sent.
func (d *delivery) clean(body []byte) string {
	if len(body) == 0 {
		return ""
	}
	cut := len(body) > lookAnswer
	text := string(body[:min(len(body), lookAnswer)])
	longest := 0
	for _, secret := range d.sensitive() {
		text = strings.ReplaceAll(text, secret, hiddenSecret)
		longest = max(longest, len(secret))
	}
	if cut { // the beginning of a secret may stand at the end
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
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > keepAnswer {
		text = strings.ToValidUTF8(text[:keepAnswer], "") + "…"
	}
	return text
}

// sensitive are the strings of a request that no log may hold, where they are long enough to be secrets, in each form in which receivers
// write them. The longest come first: one may begin with another.
func (d *delivery) sensitive() []string {
	if d.hides != nil {
		return d.hides
	}
	list := []string{}
	add := func(text string, least int) {
		if len(text) < least {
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
	for _, value := range d.passed {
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
