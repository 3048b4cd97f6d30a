package natsconn

import (
	"cmp"
	"net"
	"net/url"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
)

// withUser gives the first server's user to servers that are named without one. The client gives it only to those that it discovers.
func withUser(servers []string) []string {
	var user *url.Userinfo
	all := make([]string, len(servers))
	for i, server := range servers {
		all[i] = server
		u, err := parseServer(server)
		if err != nil {
			continue // the client says what is wrong with it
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

// parseServer reads a server's URL, which may lack its scheme, as the client does.
func parseServer(server string) (*url.URL, error) {
	if server = strings.TrimSpace(server); !strings.Contains(server, "://") {
		server = "//" + server
	}
	return url.Parse(server)
}

// A dialer closes the connection before when the client wants another one. The client leaves that open which a server has
// refused: at several attempts a second there are soon no file descriptors left.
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

// SkipTLSHandshake is asked by the client.
func (d *dialer) SkipTLSHandshake() bool {
	skips, ok := d.CustomDialer.(interface{ SkipTLSHandshake() bool })
	return ok && skips.SkipTLSHandshake()
}

// UserOf is the user that a URL, or the first of several, names; "" if it names none, or holds a token.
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
