package client

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Config holds the admin API's address and the caller's token.
type Config struct {
	URL       string            // http or https, without a password; required
	Token     string            // as `jetmesh token create` prints it; none if the server asks for none
	Timeout   time.Duration     // of a call with its repetitions; default 30s
	Transport http.RoundTripper // default: HTTP with the proxy of the environment
}

// Client asks the admin API. It is safe for concurrent use.
type Client struct {
	url, token string
	timeout    time.Duration
	http       http.Client
}

// New checks the settings; it does not connect. Errors never show the token.
func New(cfg Config) (*Client, error) {
	base, err := url.Parse(cfg.URL)
	switch {
	case err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https":
		return nil, invalid("URL", "must look like http://127.0.0.1:8080")
	case base.User != nil || base.RawQuery != "" || base.Fragment != "":
		return nil, invalid("URL", "must have neither a user nor a query: the token identifies the caller")
	case strings.ContainsFunc(cfg.Token, func(c rune) bool { return c <= ' ' || c > '~' }):
		return nil, invalid("Token", "holds characters that no token has: give exactly the token that jetmesh token create printed")
	case cfg.Timeout < 0:
		return nil, invalid("Timeout", "must not be negative")
	}
	c := &Client{url: base.String(), token: cfg.Token, timeout: cmp.Or(cfg.Timeout, 30*time.Second)}
	if c.http.Transport = cfg.Transport; cfg.Transport == nil {
		c.http.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}
	}
	// The admin API never redirects, and a redirect's target must not get the token.
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return c, nil
}

// Close ends idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// A Response is an answer as it came.
type Response struct {
	Status int
	Header http.Header // its ETag is the IfMatch of a later request
	Body   []byte      // JSON
}

type responseKey struct{}

// WithResponse returns a context for a call whose answer is wanted as it came, too: the call stores it in to.
//
//	var r client.Response
//	rule, err := c.GetNotificationRule(client.WithResponse(ctx, &r), id)
//	…
//	rule, err = c.UpdateNotificationRule(ctx, id, changed, client.UpdateNotificationRuleParams{IfMatch: r.Header.Get("ETag")})
func WithResponse(ctx context.Context, to *Response) context.Context {
	return context.WithValue(ctx, responseKey{}, to)
}

func get[T any](ctx context.Context, c *Client, params any, path ...string) (T, error) {
	return call[T](ctx, c, http.MethodGet, nil, params, path)
}

func post[T any](ctx context.Context, c *Client, body, params any, path ...string) (T, error) {
	return call[T](ctx, c, http.MethodPost, body, params, path)
}

// call does an operation. path holds the segments after the API's base path; params is one struct of parameters, or a slice of them.
func call[T any](ctx context.Context, c *Client, method string, body, params any, path []string) (value T, err error) {
	r, err := c.request(method, body, params, path)
	if err != nil {
		return value, err
	}
	answer, err := c.send(ctx, r)
	if err != nil {
		return value, err
	}
	if to, ok := ctx.Value(responseKey{}).(*Response); ok {
		*to = answer
	}
	if answer.Status < 200 || answer.Status > 299 {
		return value, c.refusal(answer)
	}
	if json.Unmarshal(answer.Body, &value) != nil {
		return value, c.foreign(answer)
	}
	return value, nil
}
