package webhook

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"code.dny.dev/ssrf"

	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/text/setting"
)

// Azure's metadata service has a public address that is in no list of special-purpose ranges, so it is denied
// explicitly.
var azureWireServer = netip.MustParsePrefix("168.63.129.16/32")

// A Resolver looks up the addresses of a host, as [net.Resolver] does.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// A guard prevents server-side request forgery by dialing only allowed addresses. It checks all of a host's addresses
// before it dials the first, refuses the host if any is not allowed, and dials exactly the addresses that it checked.
type guard struct {
	allowPrivate bool            // allow every address
	trusted      map[string]bool // canonical host names that skip the address check
	ssrf         *ssrf.Guardian
	denied       []netip.Prefix
	nat64        nat64
	resolver     Resolver
	timeout      time.Duration // time limit for the DNS lookup and the connection together

	beforeConnect func(address string) error // called before a socket connects; for tests
}

func newGuard(cfg *ClientConfig, trusted map[string]bool) *guard {
	v4, v6 := []netip.Prefix{azureWireServer}, []netip.Prefix(nil)
	for _, p := range cfg.DeniedNetworks {
		if p.Addr().Is4() {
			v4 = append(v4, p)
		} else {
			v6 = append(v6, p)
		}
	}
	g := &guard{
		allowPrivate: cfg.AllowPrivateNetworks, trusted: trusted, resolver: cfg.Resolver, timeout: cfg.ConnectTimeout,
		denied: cfg.DeniedNetworks, nat64: nat64{configured: cfg.NAT64Prefixes},
		ssrf: ssrf.New(ssrf.WithAnyPort(), ssrf.WithDeniedV4Prefixes(v4...), ssrf.WithDeniedV6Prefixes(v6...)),
	}
	if g.resolver == nil {
		g.resolver = net.DefaultResolver
	}
	return g
}

func privateAddressError() error {
	return newRefusedError("the host has an address in a network that is not public; " +
		setting.Name("ClientConfig.AllowedHosts", "--webhook-ssrf-allowed-hosts") + " exempts a host")
}

// addresses resolves a host. It returns an error if any of the addresses is not allowed.
func (g *guard) addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	host, err := canonicalHost(host)
	if err != nil {
		return nil, err
	}
	var list []netip.Addr
	if ip, err := netip.ParseAddr(host); err == nil {
		list = []netip.Addr{ip}
	} else if list, err = g.resolver.LookupNetIP(ctx, "ip", host); err != nil {
		return nil, fmt.Errorf("look up %s: %w", host, lookupError(err))
	} else if len(list) == 0 {
		return nil, fmt.Errorf("look up %s: it has no address", host)
	}
	for i := range list {
		list[i] = list[i].Unmap()
		switch {
		case list[i].Zone() != "":
			return nil, privateAddressError()
		case g.exempt(host):
		case !g.allowed(ctx, list[i]):
			return nil, privateAddressError()
		}
	}
	return list, nil
}

// allowed reports whether an address may be dialed. For a NAT64 address it checks the embedded IPv4 address, unless the
// NAT64 prefix itself is denied.
func (g *guard) allowed(ctx context.Context, ip netip.Addr) bool {
	return !slices.ContainsFunc(g.denied, func(p netip.Prefix) bool { return p.Contains(ip) }) &&
		g.ssrf.SafeAddr(g.nat64.destination(ctx, g.resolver, ip)) == nil
}

// exempt reports whether a host skips the address check.
func (g *guard) exempt(canonical string) bool { return g.allowPrivate || g.trusted[canonical] }

// lookupError rewrites a DNS error so that it does not reveal the name server's address.
func lookupError(err error) error {
	if dns := (*net.DNSError)(nil); errors.As(err, &dns) {
		switch {
		case dns.IsNotFound:
			return errors.New("no such host")
		case dns.IsTimeout:
			return errors.New("the DNS lookup timed out")
		}
		return errors.New("the DNS lookup failed")
	}
	return err
}

func (g *guard) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	list, err := g.addresses(ctx, host)
	if err != nil {
		return nil, err
	}
	if own, ok := g.resolver.(*tuning.Network); ok {
		return own.Dial()
	}
	canonical, _ := canonicalHost(host)
	dialer := net.Dialer{KeepAlive: 30 * time.Second, Control: func(_, address string, _ syscall.RawConn) error {
		// Check again, on the address that the socket is about to connect to.
		if to, err := netip.ParseAddrPort(address); !g.exempt(canonical) && (err != nil || !g.allowed(ctx, to.Addr())) {
			return privateAddressError()
		}
		if g.beforeConnect != nil {
			return g.beforeConnect(address)
		}
		return nil
	}}
	var failed error
	for i, ip := range list {
		// Split the remaining time evenly, so that an unresponsive address leaves time for the others.
		deadline, _ := ctx.Deadline()
		share := time.Until(deadline) / time.Duration(len(list)-i)
		trying, cancel := context.WithTimeout(ctx, share)
		conn, err := dialer.DialContext(trying, network, net.JoinHostPort(ip.String(), port))
		cancel()
		if err == nil {
			return conn, nil
		}
		if failed == nil {
			failed = err
		}
	}
	return nil, failed
}
