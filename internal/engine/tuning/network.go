package tuning

import (
	"context"
	"net"
	"net/netip"
)

// A Network, as a webhook client's Resolver, also replaces its sockets. The client checks addresses as usual. Tests on
// fake time need it, since a socket would stop their clock.
type Network struct {
	Address netip.Addr // of every host
	Dial    func() (net.Conn, error)
}

// LookupNetIP implements webhook.Resolver.
func (n *Network) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{n.Address}, nil
}
