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
	credentials clientcredentials.Config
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
		if t.token, t.err = t.credentials.Token(context.WithValue(ctx, oauth2.HTTPClient, t.client)); t.err != nil {
			t.err, t.failedAt = tokenError(t.err), time.Now()
			return "", t.err
		}
	}
	return t.token.AccessToken, nil
}

// tokenError leaves out the token URL and the answer's body.
func tokenError(err error) error {
	if answer := (*oauth2.RetrieveError)(nil); errors.As(err, &answer) {
		return fmt.Errorf("the token server answered %d %s", answer.Response.StatusCode, answer.ErrorCode)
	}
	if request := (*url.Error)(nil); errors.As(err, &request) {
		return request.Err
	}
	return err
}

func (t *tokens) reject(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != nil && t.token.AccessToken == token {
		t.token = nil
	}
}
