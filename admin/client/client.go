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
	Token     string            // as printed by `jetmesh token create`; empty if the server needs none
	Timeout   time.Duration     // time limit for one call, including its retries; default 30s
	Transport http.RoundTripper // default: a transport that uses the proxy environment variables
	Outbox    string            // name or id of the outbox that calls run in; default: the admin server's own
}

// A Client calls the admin API. It is safe for concurrent use.
type Client struct {
	url, token string
	outbox     string
	timeout    time.Duration
	http       http.Client
}

// New checks the settings; it does not connect. Errors never show the token.
func New(cfg Config) (*Client, error) {
	base, err := url.Parse(cfg.URL)
	switch {
	case err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https":
		return nil, invalidArgument("URL", "must look like http://127.0.0.1:8080")
	case base.User != nil || base.RawQuery != "" || base.Fragment != "":
		return nil, invalidArgument("URL", "must have neither a user nor a query: the token identifies the caller")
	case strings.ContainsFunc(cfg.Token, func(c rune) bool { return c <= ' ' || c > '~' }):
		return nil, invalidArgument("Token", "holds characters that no token has: give exactly the token that was issued")
	case cfg.Timeout < 0:
		return nil, invalidArgument("Timeout", "must not be negative")
	}
	c := &Client{url: base.String(), token: cfg.Token, outbox: cfg.Outbox, timeout: cmp.Or(cfg.Timeout, 30*time.Second)}
	c.http.Transport = cfg.Transport
	if cfg.Transport == nil {
		c.http.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}
	}
	// The admin API never redirects, and a redirect's target must not get the token.
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return c, nil
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// A Response is the raw HTTP response to a call. See [WithResponse].
type Response struct {
	Status int
	Header http.Header // pass the ETag header as the IfMatch of a later call
	Body   []byte      // the response's JSON
}

type responseKey struct{}

// WithResponse returns a context that makes a call store its raw response in to, for example to read the ETag:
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

// call performs one API operation. path holds the segments after the API's base path. params is a parameter struct, or
// a slice of them.
func call[T any](ctx context.Context, c *Client, method string, body, params any, path []string) (value T, err error) {
	r, err := c.request(ctx, method, body, params, path)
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
		return value, c.problemError(answer)
	}
	if json.Unmarshal(answer.Body, &value) != nil {
		return value, c.foreignError(answer)
	}
	return value, nil
}
