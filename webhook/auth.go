package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// TLS settings of one endpoint, as PEM. They print as nothing.
type TLS struct {
	CA          string // trusted beside the system's roots
	Certificate string // shown to a receiver that asks for one; needs Key
	Key         string
}

// String hides it.
func (TLS) String() string { return hiddenSecret }

// GoString hides it.
func (TLS) GoString() string { return hiddenSecret }

// config adds the settings to those of the process, which may be nil.
func (t *TLS) config(base *tls.Config, f *faults) *tls.Config {
	cfg := base.Clone()
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	cfg.ClientSessionCache = nil // a resumed session would keep another endpoint's identity
	if t.CA != "" {
		if cfg.RootCAs != nil {
			cfg.RootCAs = cfg.RootCAs.Clone()
		} else if cfg.RootCAs, _ = x509.SystemCertPool(); cfg.RootCAs == nil {
			cfg.RootCAs = x509.NewCertPool()
		}
		f.check(cfg.RootCAs.AppendCertsFromPEM([]byte(t.CA)), "tls.ca", "holds no certificate: give PEM, which begins with -----BEGIN CERTIFICATE-----")
	}
	if t.Certificate != "" || t.Key != "" {
		pair, err := tls.X509KeyPair([]byte(t.Certificate), []byte(t.Key))
		f.check(err == nil, "tls.key", "and tls.certificate must be a matching pair in PEM, the key not encrypted; give the key again when the URL leads to another host")
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg
}

// OAuth are client credentials (RFC 6749, 4.4), by which requests get a bearer token. They print as nothing.
type OAuth struct {
	TokenURL     string // passes the same guard as the endpoint's URL
	ClientID     string
	ClientSecret string
	Scopes       []string
	Audience     string // which some servers need
}

// String hides it.
func (OAuth) String() string { return hiddenSecret }

// GoString hides it.
func (OAuth) GoString() string { return hiddenSecret }

func (o *OAuth) check(f *faults, headers map[string]string) {
	_, err := parseURL(o.TokenURL)
	f.refuse("oauth.tokenUrl", err)
	f.check(o.ClientID != "", "oauth.clientId", "is missing")
	f.check(o.ClientSecret != "" && o.ClientSecret != hidden, "oauth.clientSecret", "is missing: give it again when the token URL or the endpoint's host changes")
	for name := range headers {
		f.check(!strings.EqualFold(name, "Authorization"), "headers", "hold Authorization, which OAuth sets: remove one of the two")
	}
}

// tokens keeps an endpoint's access token until it expires or the receiver rejects it.
type tokens struct {
	credentials clientcredentials.Config // its AuthStyle is the one that has worked, guarded by mu
	client      *http.Client

	mu       sync.Mutex // held during a request for a token, whose result serves all who wait
	token    *oauth2.Token
	err      error
	failedAt time.Time
}

type guardedTransport struct{ *Client }

func (t guardedTransport) RoundTrip(r *http.Request) (*http.Response, error) { return t.Do(r) }

func newTokens(o *OAuth, c *Client, timeout time.Duration) *tokens {
	t := &tokens{
		credentials: clientcredentials.Config{ClientID: o.ClientID, ClientSecret: o.ClientSecret, TokenURL: o.TokenURL, Scopes: o.Scopes},
		client: &http.Client{Transport: guardedTransport{c}, Timeout: timeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
	if o.Audience != "" {
		t.credentials.EndpointParams = url.Values{"audience": {o.Audience}}
	}
	return t
}

func (t *tokens) get(ctx context.Context) (string, error) {
	asked := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failedAt.After(asked) {
		return "", t.err
	}
	if !t.token.Valid() {
		if t.token, t.err = t.fetch(ctx); t.err != nil {
			t.failedAt = time.Now()
			return "", t.err
		}
	}
	return t.token.AccessToken, nil
}

// fetch asks for a token. Until one way has worked, it sends the credentials by Basic authentication and then in the body. Package oauth2
// would do so too, but after any error, and would report only the second answer.
func (t *tokens) fetch(ctx context.Context) (*oauth2.Token, error) {
	if style := t.credentials.AuthStyle; style != oauth2.AuthStyleAutoDetect {
		return t.ask(ctx, style)
	}
	token, err := t.ask(ctx, oauth2.AuthStyleInHeader)
	first, _ := errors.AsType[*tokenRefusal](err)
	if first == nil || first.code == "invalid_scope" || first.status == http.StatusTooManyRequests || first.retryAfter > 0 {
		return token, err
	}
	token, err = t.ask(ctx, oauth2.AuthStyleInParams)
	second, _ := errors.AsType[*tokenRefusal](err)
	if second != nil && second.text != first.text && (second.ofClient() || !first.ofClient()) {
		second.text = first.text + "; with the credentials in the body, " + second.text
	}
	return token, err
}

// ask makes one request. Its error leaves out the token URL and the answer's body.
func (t *tokens) ask(ctx context.Context, style oauth2.AuthStyle) (*oauth2.Token, error) {
	credentials := t.credentials
	credentials.AuthStyle = style
	token, err := credentials.Token(context.WithValue(ctx, oauth2.HTTPClient, t.client))
	if answer, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return nil, refusalOf(answer)
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return nil, request.Err
	}
	if err == nil {
		t.credentials.AuthStyle = style
	}
	return token, err
}

// A tokenRefusal is a token server's error response (RFC 6749, 5.2).
type tokenRefusal struct {
	status     int
	code, text string
	retryAfter time.Duration
}

func refusalOf(answer *oauth2.RetrieveError) *tokenRefusal {
	r := &tokenRefusal{status: answer.Response.StatusCode, code: answer.ErrorCode}
	r.text = strings.TrimSpace(fmt.Sprintf("%d %s", r.status, r.code))
	if answer.ErrorDescription != "" {
		r.text += ": " + answer.ErrorDescription
	}
	if r.status == http.StatusTooManyRequests || r.status == http.StatusServiceUnavailable {
		r.retryAfter = retryAfter(answer.Response.Header.Get("Retry-After"), time.Now())
	}
	return r
}

func (r *tokenRefusal) Error() string { return "the token server answered " + r.text }

// ofClient reports whether the server did not recognise the client.
func (r *tokenRefusal) ofClient() bool {
	return r.code == "invalid_client" || r.status == http.StatusUnauthorized
}

func (t *tokens) reject(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != nil && t.token.AccessToken == token {
		t.token = nil
	}
}
