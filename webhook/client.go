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
	// AllowPrivateNetworks allows every address, including this machine, the internal network and the cloud metadata
	// service with its credentials. Prefer AllowedHosts.
	AllowPrivateNetworks bool
	// AllowedHosts are exempt from the address check; all other checks still apply. Each is an exact host name or IP
	// address, and is compared in canonical form.
	AllowedHosts []string
	// DeniedNetworks are refused in addition to all non-public networks. List your own public addresses that lead to
	// internal services.
	DeniedNetworks []netip.Prefix
	// NAT64Prefixes are the prefixes of your NAT64 gateways. For an address in one of them, the client checks the
	// embedded IPv4 address. 64:ff9b::/96 and the prefix of a DNS64 resolver are recognised without this setting.
	NAT64Prefixes []netip.Prefix
	// Proxy is the URL of an egress proxy (http, https or socks5). All requests go through it, after the same checks.
	// Default: none. Proxy environment variables are ignored.
	Proxy string
	// ConnectTimeout bounds the DNS lookup and the TCP connection together, and separately the TLS handshake. 10ms to
	// 1m; default 5s.
	ConnectTimeout time.Duration
	// Connections limits the connections to one host. Default: no limit.
	Connections int
	// TLSConfig configures TLS connections. Default: the system's roots, TLS 1.2 or newer.
	TLSConfig *tls.Config
	Resolver  Resolver // default [net.DefaultResolver]
}

// A Client sends requests to untrusted URLs. It connects only to public addresses, follows no redirects, and ignores
// proxy environment variables. Its errors contain neither path nor query, and it wraps each [RefusedError] in a
// [mesh.PermanentError]. It is safe for concurrent use, and implements the HTTPClient of package admin/notify.
type Client struct {
	guard          *guard
	proxied        bool
	makeTransport  func() *http.Transport
	renewAfter     time.Duration
	hasCertificate bool
	http1          atomic.Bool // a receiver has demanded HTTP/1.1

	mu              sync.Mutex
	http            *http.Transport // a bare transport, because an http.Client would follow redirects
	transportMadeAt time.Time
}

// maxTransportAge is how long a transport serves new requests before it is replaced. Otherwise busy connections would
// never pick up a DNS change.
const maxTransportAge = 5 * time.Minute

// idleTimeout is how long an idle connection is kept open.
const idleTimeout = 90 * time.Second

const maxResponseHeaderBytes = 64 << 10

// NewClient returns a Client. The error joins a [mesh.FieldError] for each invalid setting.
func NewClient(cfg ClientConfig) (*Client, error) {
	proxy, trusted, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	c := &Client{guard: newGuard(&cfg, trusted), proxied: proxy != nil, renewAfter: maxTransportAge}
	if t := cfg.TLSConfig; t != nil && (len(t.Certificates) > 0 || t.GetClientCertificate != nil) {
		// IIS and Azure API Management request the client certificate by renegotiation, after they have seen the
		// request's path.
		c.hasCertificate = true
		cfg.TLSConfig = t.Clone()
		cfg.TLSConfig.Renegotiation = cmp.Or(t.Renegotiation, tls.RenegotiateFreelyAsClient)
	}
	c.makeTransport = func() *http.Transport {
		t := newTransport(&cfg, c.guard, proxy)
		if c.http1.Load() {
			t.ForceAttemptHTTP2 = false
			t.HTTP2 = nil
			t.TLSClientConfig.NextProtos = nil
		}
		return t
	}
	return c, nil
}

func newTransport(cfg *ClientConfig, g *guard, proxy *url.URL) *http.Transport {
	t := &http.Transport{
		Proxy:               nil, // ignore proxy environment variables
		DialContext:         g.dial,
		TLSClientConfig:     cfg.TLSConfig.Clone(), // clone the config, because net/http modifies it
		TLSHandshakeTimeout: cfg.ConnectTimeout,
		ForceAttemptHTTP2:   true, // a custom dialer would otherwise disable HTTP/2
		MaxConnsPerHost:     cfg.Connections, MaxIdleConnsPerHost: max(cfg.Connections, 64), MaxIdleConns: 1000, IdleConnTimeout: idleTimeout,
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
		DisableCompression:     true, // never request or decompress gzip
		// Pings detect a silently dead connection before many requests are lost on it.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 5 * time.Second, WriteByteTimeout: 10 * time.Second},
	}
	if t.TLSClientConfig == nil {
		t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if proxy != nil {
		t.Proxy = http.ProxyURL(proxy)
		t.DialContext = (&net.Dialer{Timeout: cfg.ConnectTimeout, KeepAlive: 30 * time.Second}).DialContext // this dialer skips the address check, because it dials only the proxy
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
		if !p.IsValid() || p.Addr().Is4In6() { // addresses are unmapped before the check, so a mapped prefix never matches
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
			wrong("proxy", "must be a URL of http, https or socks5") // do not quote the URL: it may hold a password
		}
	}
	return proxy, trusted, errors.Join(errs...)
}

// Do sends a request like [http.Client.Do], but returns a redirect as an ordinary response.
func (c *Client) Do(req *http.Request) (*http.Response, error) {
	host, err := checkURL(req.URL)
	if err == nil && c.proxied {
		err = c.checkHost(req.Context(), host) // the proxy resolves the host again, so it must also check it
	}
	var answer *http.Response
	if err == nil {
		answer, err = c.roundTrip(withoutAutoRetry(req))
	}
	if err == nil {
		return answer, nil
	}
	if r := (*RefusedError)(nil); errors.As(err, &r) {
		return nil, mesh.Permanent(r)
	}
	return nil, redactError(req, err)
}

// roundTrip falls back to HTTP/1.1 when a receiver demands it, as receivers do that need TLS renegotiation. A client
// without a certificate never falls back, because it may be shared by all endpoints.
func (c *Client) roundTrip(req *http.Request) (*http.Response, error) {
	answer, err := c.transport().RoundTrip(req)
	if err == nil || !c.hasCertificate || !strings.Contains(err.Error(), "HTTP_1_1_REQUIRED") { // net/http exports no type for this error
		return answer, err
	}
	c.mu.Lock()
	if !c.http1.Swap(true) {
		c.transportMadeAt = time.Time{} // forces a new transport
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

// Check returns a [RefusedError] if requests to a URL would be refused. It resolves the host but does not connect. A
// host that does not resolve passes, because its DNS record may appear later and every connection is checked again.
func (c *Client) Check(ctx context.Context, rawURL string) error {
	u, err := parseURL(rawURL)
	if err != nil {
		return err
	}
	if r := (*RefusedError)(nil); errors.As(c.checkHost(ctx, u.Hostname()), &r) {
		return r
	}
	return nil
}

// Exempts reports whether the URL's host skips the address check only because it is in AllowedHosts.
func (c *Client) Exempts(rawURL string) bool {
	u, err := url.Parse(rawURL)
	if err != nil {
		return false
	}
	host, _ := canonicalHost(u.Hostname())
	return !c.guard.allowPrivate && c.guard.trusted[host]
}

// redactError removes the request's secrets from an error: net/http quotes the receiver's response, which may echo the
// request.
func redactError(req *http.Request, err error) error {
	d := delivery{url: req.URL, Endpoint: Endpoint{Headers: map[string]string{}}}
	for name, values := range req.Header {
		if name != "Content-Type" && name != "User-Agent" && name != "Traceparent" && !strings.HasPrefix(name, "Webhook-") {
			d.Headers[name] = strings.Join(values, " ")
		}
	}
	if text := d.redact([]byte(err.Error())); strings.Contains(text, hiddenSecret) {
		return &redactedError{text, err}
	}
	return err
}

type redactedError struct {
	text string
	err  error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.err }

func (c *Client) checkHost(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, c.guard.timeout)
	defer cancel()
	_, err := c.guard.addresses(ctx, host)
	return err
}

// transport returns the current transport, replacing it if it is older than maxTransportAge. Running requests finish on
// the old transport, which then closes their connections.
func (c *Client) transport() *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.http == nil || time.Since(c.transportMadeAt) > c.renewAfter {
		if c.http != nil {
			defer c.http.CloseIdleConnections()
		}
		c.http = c.makeTransport()
		c.transportMadeAt = time.Now()
	}
	return c.http
}

// withoutAutoRetry stops net/http from silently resending a request after a broken connection, because that attempt
// would not be recorded. net/http resends requests that have an Idempotency-Key header, but recognises only the
// canonical spelling, so this function lower-cases the name.
func withoutAutoRetry(req *http.Request) *http.Request {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := req.Header[name]; ok {
			req = req.Clone(req.Context())
			delete(req.Header, name)
			req.Header[strings.ToLower(name)] = values
		}
	}
	return req
}

// CloseIdleConnections closes all idle connections now. Otherwise they close after 90 seconds.
func (c *Client) CloseIdleConnections() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.http != nil {
		c.http.CloseIdleConnections()
	}
}
