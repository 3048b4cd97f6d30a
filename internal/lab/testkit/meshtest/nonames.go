package meshtest

import (
	"context"
	"net"
	"net/netip"
)

// NoNames is a resolver that finds no host, so that a test makes no DNS queries.
type NoNames struct{}

// LookupNetIP always answers "no such host".
func (NoNames) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}
