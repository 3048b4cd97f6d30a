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

// TLS holds one endpoint's TLS settings, in PEM. Printing a TLS shows only a placeholder.
type TLS struct {
	CA          string // CA certificates that are trusted in addition to the system's roots
	Certificate string // the client certificate; needs Key
	Key         string
}

// String returns a placeholder, to keep the key out of logs.
func (TLS) String() string { return hiddenSecret }

// GoString returns the same placeholder as String.
func (TLS) GoString() string { return hiddenSecret }

// config returns a copy of base, which may be nil, with these settings added.
func (t *TLS) config(base *tls.Config, f *fieldErrors) *tls.Config {
	cfg := base.Clone()
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	cfg.ClientSessionCache = nil // resuming a session would reuse another endpoint's client certificate
	if t.CA != "" {
		if cfg.RootCAs != nil {
			cfg.RootCAs = cfg.RootCAs.Clone()
		} else {
			cfg.RootCAs, _ = x509.SystemCertPool()
			if cfg.RootCAs == nil {
				cfg.RootCAs = x509.NewCertPool()
			}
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

// OAuth holds the client credentials (RFC 6749, 4.4) that obtain bearer tokens for an endpoint's requests. Printing an
// OAuth shows only a placeholder.
type OAuth struct {
	TokenURL     string // subject to the same address checks as the endpoint's URL
	ClientID     string
	ClientSecret string
	Scopes       []string
	Audience     string // the audience parameter, which some token servers require
}

// String returns a placeholder, to keep the secret out of logs.
func (OAuth) String() string { return hiddenSecret }

// GoString returns the same placeholder as String.
func (OAuth) GoString() string { return hiddenSecret }

func (o *OAuth) check(f *fieldErrors, headers map[string]string) {
	_, err := parseURL(o.TokenURL)
	f.addRefusal("oauth.tokenUrl", err)
	f.check(o.ClientID != "", "oauth.clientId", "is missing")
	f.check(o.ClientSecret != "" && o.ClientSecret != maskedText, "oauth.clientSecret", "is missing: give it again when the token URL or the endpoint's host changes")
	for name := range headers {
		f.check(!strings.EqualFold(name, "Authorization"), "headers", "hold Authorization, which OAuth sets: remove one of the two")
	}
}

// A tokenSource caches an endpoint's access token until it expires or the receiver rejects it.
type tokenSource struct {
	credentials clientcredentials.Config // AuthStyle is set once a style has worked; guarded by mu
	client      *http.Client

	mu       sync.Mutex // held during a token request, so that concurrent callers share its result
	token    *oauth2.Token
	err      error
	failedAt time.Time
}

type guardedTransport struct{ *Client }

func (t guardedTransport) RoundTrip(r *http.Request) (*http.Response, error) { return t.Do(r) }

func newTokens(o *OAuth, c *Client, timeout time.Duration) *tokenSource {
	t := &tokenSource{
		credentials: clientcredentials.Config{ClientID: o.ClientID, ClientSecret: o.ClientSecret, TokenURL: o.TokenURL, Scopes: o.Scopes},
		client: &http.Client{Transport: guardedTransport{c}, Timeout: timeout,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
	if o.Audience != "" {
		t.credentials.EndpointParams = url.Values{"audience": {o.Audience}}
	}
	return t
}

func (t *tokenSource) get(ctx context.Context) (string, error) {
	asked := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failedAt.After(asked) {
		return "", t.err
	}
	if !t.token.Valid() {
		t.token, t.err = t.fetch(ctx)
		if t.err != nil {
			t.failedAt = time.Now()
			return "", t.err
		}
	}
	return t.token.AccessToken, nil
}

// fetch requests a token. Until it knows which style the server accepts, it sends the credentials by Basic
// authentication first, and then in the body. Package oauth2 has the same fallback, but uses it after any error and
// reports only the second response.
func (t *tokenSource) fetch(ctx context.Context) (*oauth2.Token, error) {
	if style := t.credentials.AuthStyle; style != oauth2.AuthStyleAutoDetect {
		return t.requestToken(ctx, style)
	}
	token, err := t.requestToken(ctx, oauth2.AuthStyleInHeader)
	first, _ := errors.AsType[*tokenRefusal](err)
	if first == nil || first.code == "invalid_scope" || first.status == http.StatusTooManyRequests || first.retryAfter > 0 {
		return token, err
	}
	token, err = t.requestToken(ctx, oauth2.AuthStyleInParams)
	second, _ := errors.AsType[*tokenRefusal](err)
	if second != nil && second.text != first.text && (second.isInvalidClient() || !first.isInvalidClient()) {
		second.text = first.text + "; with the credentials in the body, " + second.text
	}
	return token, err
}

// requestToken makes one token request. Its error omits the token URL and the response body.
func (t *tokenSource) requestToken(ctx context.Context, style oauth2.AuthStyle) (*oauth2.Token, error) {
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

// isInvalidClient reports whether the server rejected the client's credentials.
func (r *tokenRefusal) isInvalidClient() bool {
	return r.code == "invalid_client" || r.status == http.StatusUnauthorized
}

func (t *tokenSource) invalidate(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != nil && t.token.AccessToken == token {
		t.token = nil
	}
}
