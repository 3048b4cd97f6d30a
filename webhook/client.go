package webhook

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/mesh"
)

// ClientConfig says which hosts a [Client] may reach. Zero values mean the documented defaults.
type ClientConfig struct {
	// AllowPrivateNetworks lets every address be reached: those of this machine, of the company's network, and the cloud's metadata
	// service with its passwords. AllowedHosts is the better way.
	AllowPrivateNetworks bool
	// AllowedHosts are exempt from the check of addresses, and from no other: exact names or addresses, in whatever spelling.
	AllowedHosts []string
	// DeniedNetworks are refused beside those that are not public: your own public addresses behind which internal services are.
	DeniedNetworks []netip.Prefix
	// NAT64Prefixes are those of your NAT64 gateways: an address in one is judged by the IPv4 address that it stands for. 64:ff9b::/96
	// and the prefix of a DNS64 resolver are known without this setting.
	NAT64Prefixes []netip.Prefix
	// Proxy is the URL of an egress proxy (http, https or socks5), to which all requests go, after the same checks. Default: none; the
	// environment's is never used.
	Proxy string
	// ConnectTimeout bounds the name service and the connection together, and TLS after that; default 5s, 10ms to 1m.
	ConnectTimeout time.Duration
	// Connections to one host at most; default: as many as there are requests.
	Connections int
	// TLSConfig of the connections; default: the system's roots, TLS 1.2 or newer.
	TLSConfig *tls.Config
	Resolver  Resolver // default [net.DefaultResolver]
}

// A Client sends requests to URLs that others chose. It reaches public addresses alone, follows no redirect, and uses no proxy of the
// environment. Its errors hold neither path nor query; [RefusedError]s are [mesh.PermanentError]s. It is safe for concurrent use, and is an
// HTTPClient of package admin/notify.
type Client struct {
	guard          *guard
	proxied        bool
	connect        func() *http.Transport
	renew          time.Duration
	hasCertificate bool
	http1          atomic.Bool // a receiver has demanded HTTP/1.1

	mu   sync.Mutex
	http *http.Transport // not an http.Client, which follows redirects
	made time.Time
}

// renewAfter is how long new requests use the connections that there are: those that are always busy would outlive any change of DNS.
const renewAfter = 5 * time.Minute

// idleTimeout is how long a connection without requests is kept.
const idleTimeout = 90 * time.Second

// mostHeaders is how many bytes of headers an answer may have.
const mostHeaders = 64 << 10

// NewClient reports everything that is wrong with the settings, as [mesh.FieldError]s joined.
func NewClient(cfg ClientConfig) (*Client, error) {
	proxy, trusted, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	c := &Client{guard: newGuard(&cfg, trusted), proxied: proxy != nil, renew: renewAfter}
	if t := cfg.TLSConfig; t != nil && (len(t.Certificates) > 0 || t.GetClientCertificate != nil) {
		// IIS and Azure API Management ask for the certificate by renegotiation, when they have seen the request's path.
		c.hasCertificate, cfg.TLSConfig = true, t.Clone()
		cfg.TLSConfig.Renegotiation = cmp.Or(t.Renegotiation, tls.RenegotiateFreelyAsClient)
	}
	c.connect = func() *http.Transport {
		t := newTransport(&cfg, c.guard, proxy)
		if c.http1.Load() {
			t.ForceAttemptHTTP2, t.HTTP2, t.TLSClientConfig.NextProtos = false, nil, nil
		}
		return t
	}
	return c, nil
}

func newTransport(cfg *ClientConfig, g *guard, proxy *url.URL) *http.Transport {
	t := &http.Transport{
		Proxy:               nil, // not the environment's
		DialContext:         g.dial,
		TLSClientConfig:     cfg.TLSConfig.Clone(), // net/http writes to it
		TLSHandshakeTimeout: cfg.ConnectTimeout,
		ForceAttemptHTTP2:   true, // a dialer of our own turns it off else
		MaxConnsPerHost:     cfg.Connections, MaxIdleConnsPerHost: max(cfg.Connections, 64), MaxIdleConns: 1000, IdleConnTimeout: idleTimeout,
		MaxResponseHeaderBytes: mostHeaders,
		DisableCompression:     true, // nobody asks for it, and nothing is unpacked
		// A connection that died without a word is noticed before it takes many requests with it.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 5 * time.Second, WriteByteTimeout: 10 * time.Second},
	}
	if t.TLSClientConfig == nil {
		t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if proxy != nil {
		t.Proxy = http.ProxyURL(proxy)
		t.DialContext = (&net.Dialer{Timeout: cfg.ConnectTimeout, KeepAlive: 30 * time.Second}).DialContext // to the proxy alone
	}
	return t
}

func (cfg *ClientConfig) complete() (proxy *url.URL, trusted map[string]bool, err error) {
	var errs []error
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)})
	}
	if cfg.ConnectTimeout == 0 {
		cfg.ConnectTimeout = 5 * time.Second
	}
	if cfg.ConnectTimeout < 10*time.Millisecond || cfg.ConnectTimeout > time.Minute {
		wrong("connectTimeout", "must be 10ms to 1m, not %s", cfg.ConnectTimeout)
	}
	if cfg.Connections < 0 {
		wrong("connections", "must not be negative")
	}
	trusted = map[string]bool{}
	for _, host := range cfg.AllowedHosts {
		canonical, err := canonicalHost(host)
		if err != nil {
			wrong("allowedHosts", "contain %.80q, which is not a host: give names or addresses alone, without scheme, port or wildcard", host)
		}
		trusted[canonical] = true
	}
	for _, p := range cfg.DeniedNetworks {
		if !p.IsValid() || p.Addr().Is4In6() { // addresses are judged in their short form
			wrong("deniedNetworks", "must each be a network, such as 198.51.100.0/24")
		}
	}
	for _, p := range cfg.NAT64Prefixes {
		if !p.Addr().Unmap().Is6() || !slices.Contains(nat64Lengths, p.Bits()) {
			wrong("nat64Prefixes", "must be IPv6 networks of 32, 40, 48, 56, 64 or 96 bits, such as 64:ff9b:1::/96")
		}
	}
	if cfg.Proxy != "" {
		proxy, err = url.Parse(cfg.Proxy)
		if err != nil || proxy.Host == "" || proxy.Scheme != "http" && proxy.Scheme != "https" && proxy.Scheme != "socks5" {
			wrong("proxy", "must be a URL of http, https or socks5") // without what was given: it may hold a password
		}
	}
	return proxy, trusted, errors.Join(errs...)
}

// Do sends a request like [http.Client.Do], and returns a redirect as any other answer.
func (c *Client) Do(req *http.Request) (*http.Response, error) {
	host, err := checkURL(req.URL)
	if err == nil && c.proxied {
		err = c.lookUp(req.Context(), host) // the proxy looks it up again, and must check it again
	}
	var answer *http.Response
	if err == nil {
		answer, err = c.roundTrip(sentOnce(req))
	}
	if err == nil {
		return answer, nil
	}
	if r := (*RefusedError)(nil); errors.As(err, &r) {
		return nil, mesh.Permanent(r)
	}
	return nil, cleanError(req, err)
}

// roundTrip falls back to HTTP/1.1 when a receiver demands it, as those do that need to renegotiate. A client without a certificate
// never does: it may be shared by all endpoints.
func (c *Client) roundTrip(req *http.Request) (*http.Response, error) {
	answer, err := c.transport().RoundTrip(req)
	if err == nil || !c.hasCertificate || !strings.Contains(err.Error(), "HTTP_1_1_REQUIRED") { // net/http exports no type for it
		return answer, err
	}
	c.mu.Lock()
	if !c.http1.Swap(true) {
		c.made = time.Time{} // renews the transport
	}
	c.mu.Unlock()
	if req.GetBody == nil {
		return nil, err
	}
	req = req.Clone(req.Context())
	if req.Body, err = req.GetBody(); err != nil {
		return nil, err
	}
	return c.transport().RoundTrip(req)
}

// Check returns a [RefusedError] if requests to a URL would be refused. It looks up the host and connects to nothing. A host that cannot
// be looked up passes: its name may be published later, and every connection is checked again.
func (c *Client) Check(ctx context.Context, rawURL string) error {
	u, err := parseURL(rawURL)
	if err != nil {
		return err
	}
	if r := (*RefusedError)(nil); errors.As(c.lookUp(ctx, u.Hostname()), &r) {
		return r
	}
	return nil
}

// Exempts reports whether a URL is let through only because its host is one of AllowedHosts.
func (c *Client) Exempts(rawURL string) bool {
	u, err := url.Parse(rawURL)
	if err != nil {
		return false
	}
	host, _ := canonicalHost(u.Hostname())
	return !c.guard.private && c.guard.trusted[host]
}

// cleanError removes the request's secrets from an error: net/http quotes the receiver's response, which may echo the request.
func cleanError(req *http.Request, err error) error {
	d := delivery{url: req.URL, Endpoint: Endpoint{Headers: map[string]string{}}}
	for name, values := range req.Header {
		if name != "Content-Type" && name != "User-Agent" && name != "Traceparent" && !strings.HasPrefix(name, "Webhook-") {
			d.Headers[name] = strings.Join(values, " ")
		}
	}
	if text := d.clean([]byte(err.Error())); strings.Contains(text, hiddenSecret) {
		return &cleanedError{text, err}
	}
	return err
}

type cleanedError struct {
	text string
	err  error
}

func (e *cleanedError) Error() string { return e.text }
func (e *cleanedError) Unwrap() error { return e.err }

func (c *Client) lookUp(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, c.guard.timeout)
	defer cancel()
	_, err := c.guard.addresses(ctx, host)
	return err
}

// transport is the one of now. Requests on the previous transport finish there, and its connections close with them.
func (c *Client) transport() *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.http == nil || time.Since(c.made) > c.renew {
		if c.http != nil {
			defer c.http.CloseIdleConnections()
		}
		c.http, c.made = c.connect(), time.Now()
	}
	return c.http
}

// sentOnce keeps net/http from sending a request again by itself when its connection breaks, which it does with those that
// have an Idempotency-Key: that attempt would not be recorded. It knows that header in one spelling alone.
func sentOnce(req *http.Request) *http.Request {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := req.Header[name]; ok {
			req = req.Clone(req.Context())
			delete(req.Header, name)
			req.Header[strings.ToLower(name)] = values
		}
	}
	return req
}

// CloseIdleConnections closes the connections that no request uses. Connections that are idle for 90 seconds are closed anyway.
func (c *Client) CloseIdleConnections() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.http != nil {
		c.http.CloseIdleConnections()
	}
}
