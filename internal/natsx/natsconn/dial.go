package natsconn

import (
	"cmp"
	"net"
	"net/url"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
)

// inheritUser copies the first URL's credentials to the URLs that have none. The client does this only for servers that
// it discovers.
func inheritUser(servers []string) []string {
	var user *url.Userinfo
	all := make([]string, len(servers))
	for i, server := range servers {
		all[i] = server
		u, err := parseServer(server)
		if err != nil {
			continue // the client reports the invalid URL
		}
		if i == 0 {
			user = u.User
		} else if u.User == nil && user != nil {
			u.User = user
			all[i] = strings.TrimPrefix(u.String(), "//")
		}
	}
	return all
}

// parseServer parses a server URL. Like the client, it accepts a URL without a scheme.
func parseServer(server string) (*url.URL, error) {
	server = strings.TrimSpace(server)
	if !strings.Contains(server, "://") {
		server = "//" + server
	}
	return url.Parse(server)
}

// A dialer closes the previous socket before it dials a new one. The client leaks the socket when a server refuses it,
// and at several attempts a second the process soon runs out of file descriptors.
type dialer struct {
	nats.CustomDialer
	mu     sync.Mutex
	latest net.Conn
}

func newDialer(o *nats.Options) *dialer {
	if o.CustomDialer != nil {
		return &dialer{CustomDialer: o.CustomDialer}
	}
	return &dialer{CustomDialer: cmp.Or(o.Dialer, &net.Dialer{Timeout: o.Timeout})}
}

// Dial implements [nats.CustomDialer].
func (d *dialer) Dial(network, address string) (net.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.latest != nil {
		d.latest.Close()
		d.latest = nil
	}
	conn, err := d.CustomDialer.Dial(network, address)
	if err == nil {
		d.latest = conn
	}
	return conn, err
}

// SkipTLSHandshake forwards this optional method, which the client looks for, to the wrapped dialer.
func (d *dialer) SkipTLSHandshake() bool {
	skips, ok := d.CustomDialer.(interface{ SkipTLSHandshake() bool })
	return ok && skips.SkipTLSHandshake()
}

// UserOf returns the user name in the first of the comma-separated URLs, or "" if that URL has no user or holds a
// token.
func UserOf(urls string) string {
	first, _, _ := strings.Cut(urls, ",")
	u, err := parseServer(first)
	if err != nil || u.User == nil {
		return ""
	}
	if _, ok := u.User.Password(); !ok {
		return ""
	}
	return u.User.Username()
}
