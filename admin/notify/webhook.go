package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

// An HTTPClient sends requests like *[http.Client]. It must not follow redirects, and must reach only permitted
// addresses.
type HTTPClient interface {
	Do(*http.Request) (*http.Response, error)
}

// webhookSink posts a message in the receiver's format.
type webhookSink struct{ client HTTPClient }

const (
	maxResponseBytes = 64 << 10 // reading this much of a response lets the connection be reused
	maxRetryAfter    = 6 * time.Hour
)

// A statusError is an HTTP response with a status other than 2xx.
type statusError struct {
	status int
	reason string
}

func (e *statusError) Error() string {
	text := fmt.Sprintf("the receiver answered %d %s", e.status, http.StatusText(e.status))
	if e.reason != "" {
		text += ": " + e.reason
	}
	return text
}

func (s webhookSink) missingSetting() error {
	if s.client == nil {
		return errors.New("this server sends no webhooks")
	}
	return nil
}

func (s webhookSink) send(ctx context.Context, to *Receiver, m message) error {
	req, err := request(ctx, to, m)
	if err != nil {
		return mesh.Permanent(err)
	}
	answer, err := s.client.Do(req)
	if err != nil {
		// Unwrap the error, because its text contains the URL, which may be secret.
		if u := (*url.Error)(nil); errors.As(err, &u) {
			err = u.Err
		}
		return fmt.Errorf("post: %w", err)
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(answer.Body, maxResponseBytes))
	why := func() string { return redactedReason(string(body), to.secrets()...) }
	switch status := answer.StatusCode; {
	case to.Format == FormatTeams && bytes.Contains(body, []byte("endpoint returned HTTP error")):
		return errors.New("the Teams connector could not post the message: " + why()) // Teams reports throttling with status 200
	case status >= 200 && status <= 299:
		return nil
	case status == 408, status == 425, status == 429, status >= 500:
		return mesh.RetryAfter(retryAfter(answer.Header.Get("Retry-After")), &statusError{status, why()})
	default:
		return mesh.Permanent(&statusError{status, why()})
	}
}

func request(ctx context.Context, to *Receiver, m message) (*http.Request, error) {
	var body any = m.Notification
	switch to.Format {
	case FormatAlert:
		body = m.Alert
	case FormatText:
		body = jsonObject{"text": chatText(m)}
	case FormatSlack:
		body = slackMessage(m.Alert)
	case FormatTeams:
		body = teamsMessage(m.Alert)
	case FormatPagerDuty:
		body = pagerDutyEvent(m.Alert, to.Secret)
	}
	data, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.Target, bytes.NewReader(data))
	if err != nil {
		return nil, errors.New("the URL cannot be used")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "jetmesh")
	req.Header.Set("Idempotency-Key", m.id())
	if to.Secret == "" || to.Format == FormatPagerDuty {
		return req, nil
	}
	return req, sign(req, to.Secret, m.id(), data)
}

// sign signs the request like a delivery to a webhook endpoint. A whsec_ secret adds a Standard Webhooks signature.
func sign(req *http.Request, secret, id string, body []byte) error {
	m := webhook.Message{Method: req.Method, Path: req.URL.EscapedPath(), Query: req.URL.RawQuery, Timestamp: time.Now().Unix(), EventID: id, Body: body}
	signature, err := webhook.Sign(secret, m)
	if err != nil {
		return err
	}
	if strings.HasPrefix(secret, "whsec_") {
		standard, err := webhook.SignStandard(secret, m)
		if err != nil {
			return err
		}
		signature = standard + " " + signature
		req.Header.Set("Webhook-Id", id)
	}
	req.Header.Set(webhook.HeaderEventID, id)
	req.Header.Set(webhook.HeaderTimestamp, strconv.FormatInt(m.Timestamp, 10))
	req.Header.Set(webhook.HeaderSignature, signature)
	return nil
}

// retryAfter parses a Retry-After header, given as seconds or as a date. It returns 0 for an invalid value.
func retryAfter(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return min(max(time.Until(at), 0), maxRetryAfter)
	}
	seconds, _ := strconv.ParseUint(header, 10, 32) // on overflow, ParseUint returns the largest value
	return min(time.Duration(seconds)*time.Second, maxRetryAfter)
}
