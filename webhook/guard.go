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
)

// Azure's metadata service has a public address, which stands in no registry.
var azureWireServer = netip.MustParsePrefix("168.63.129.16/32")

// A Resolver looks up the addresses of a host, as [net.Resolver] does.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// guard dials only allowed addresses. It judges the very addresses that it dials, all of
// them before the first: a host with any refused address is refused.
type guard struct {
	private  bool            // everything may be reached
	trusted  map[string]bool // canonical hosts whose addresses are not judged
	judge    *ssrf.Guardian
	denied   []netip.Prefix
	nat64    nat64
	resolver Resolver
	timeout  time.Duration // of the name service and the connection together

	connecting func(address string) error // called before a socket connects; for tests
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
		private: cfg.AllowPrivateNetworks, trusted: trusted, resolver: cfg.Resolver, timeout: cfg.ConnectTimeout,
		denied: cfg.DeniedNetworks, nat64: nat64{configured: cfg.NAT64Prefixes},
		judge: ssrf.New(ssrf.WithAnyPort(), ssrf.WithDeniedV4Prefixes(v4...), ssrf.WithDeniedV6Prefixes(v6...)),
	}
	if g.resolver == nil {
		g.resolver = net.DefaultResolver
	}
	return g
}

var errAddress = refused("the host has an address in a network that is not public; --webhook-ssrf-allowed-hosts exempts a host")

// addresses are those of a host, if all of them may be reached.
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
			return nil, errAddress
		case g.free(host):
		case !g.public(ctx, list[i]):
			return nil, errAddress
		}
	}
	return list, nil
}

// public reports whether an address may be reached. Behind NAT64 the embedded IPv4 address decides, unless the prefix itself is denied.
func (g *guard) public(ctx context.Context, ip netip.Addr) bool {
	return !slices.ContainsFunc(g.denied, func(p netip.Prefix) bool { return p.Contains(ip) }) &&
		g.judge.SafeAddr(g.nat64.destination(ctx, g.resolver, ip)) == nil
}

// free reports whether a host's addresses are not judged.
func (g *guard) free(canonical string) bool { return g.private || g.trusted[canonical] }

// lookupError leaves out the name server's address.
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
	canonical, _ := canonicalHost(host)
	dialer := net.Dialer{KeepAlive: 30 * time.Second, Control: func(_, address string, _ syscall.RawConn) error {
		// Once more, on the address that the socket is given.
		if to, err := netip.ParseAddrPort(address); !g.free(canonical) && (err != nil || !g.public(ctx, to.Addr())) {
			return errAddress
		}
		if g.connecting != nil {
			return g.connecting(address)
		}
		return nil
	}}
	var failed error
	for i, ip := range list {
		// A silent address leaves time for those behind it.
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
