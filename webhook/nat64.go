package webhook

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A NAT64 gateway forwards to the IPv4 address that is embedded in an IPv6 address (RFC 6052), so the guard must check
// that IPv4 address.

var (
	wellKnownNAT64 = netip.MustParsePrefix("64:ff9b::/96")
	nat64Lengths   = []int{96, 64, 56, 48, 40, 32}
	// The only addresses of ipv4only.arpa. A DNS64 resolver embeds them, and so reveals its prefix (RFC 7050).
	ipv4Only = []netip.Addr{netip.MustParseAddr("192.0.0.170"), netip.MustParseAddr("192.0.0.171")}
)

// Discovered prefixes are cached for nat64CacheTTL. A failed discovery is retried after nat64RetryInterval.
const nat64CacheTTL, nat64RetryInterval = 10 * time.Minute, 10 * time.Second

// nat64 knows the NAT64 prefixes of this network.
type nat64 struct {
	configured []netip.Prefix

	mu         sync.Mutex
	discovered []netip.Prefix
	expires    time.Time
}

// destination returns the IPv4 address embedded in a NAT64 address. It returns any other address unchanged.
func (n *nat64) destination(ctx context.Context, r Resolver, ip netip.Addr) netip.Addr {
	if !ip.Is6() || !ip.IsGlobalUnicast() {
		return ip
	}
	for _, p := range slices.Concat(n.configured, []netip.Prefix{wellKnownNAT64}, n.discover(ctx, r)) {
		if p.Contains(ip) {
			return embeddedIPv4(ip, p.Bits())
		}
	}
	return ip
}

func (n *nat64) discover(ctx context.Context, r Resolver) []netip.Prefix {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Now().Before(n.expires) {
		return n.discovered
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // ignore this request's cancellation: other requests use the result too
	defer cancel()
	list, err := r.LookupNetIP(ctx, "ip", "ipv4only.arpa.")
	if dns := (*net.DNSError)(nil); err != nil && !(errors.As(err, &dns) && dns.IsNotFound) {
		n.expires = time.Now().Add(nat64RetryInterval)
		return n.discovered
	}
	n.discovered = nil
	n.expires = time.Now().Add(nat64CacheTTL)
	for _, ip := range list {
		for _, bits := range nat64Lengths {
			if ip.Unmap().Is6() && slices.Contains(ipv4Only, embeddedIPv4(ip, bits)) {
				n.discovered = append(n.discovered, netip.PrefixFrom(ip, bits).Masked())
				break
			}
		}
	}
	return n.discovered
}

// embeddedIPv4 extracts the IPv4 address that follows a prefix of the given length. It skips byte 8, which RFC 6052
// reserves.
func embeddedIPv4(ip netip.Addr, bits int) netip.Addr {
	b := ip.As16()
	if bits == 96 {
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return netip.AddrFrom4([4]byte(slices.Delete(b[:], 8, 9)[bits/8:]))
}
