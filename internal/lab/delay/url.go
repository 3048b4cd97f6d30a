package delay

import (
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// errURL hides the parser's error, which may hold a password.
var errURL = errors.New("start a delaying proxy: the server's URL cannot be parsed")

// NATS starts a proxy before the server of a URL with a port, and returns the URL that leads through it.
func NATS(server string, roundTrip time.Duration) (*Proxy, string, error) {
	u, err := url.Parse(server)
	if err != nil {
		return nil, "", errURL
	}
	p, err := Start("tcp", u.Host, roundTrip)
	if err != nil {
		return nil, "", err
	}
	u.Host = p.Addr()
	return p, u.String(), nil
}

// Postgres starts a proxy before the first server of a URL or keyword list, and returns the connection string that leads through it.
func Postgres(server string, roundTrip time.Duration) (*Proxy, string, error) {
	cfg, err := pgconn.ParseConfig(server)
	if err != nil {
		return nil, "", errURL
	}
	network, address := pgconn.NetworkAddress(cfg.Host, cfg.Port)
	p, err := Start(network, address, roundTrip)
	if err != nil {
		return nil, "", err
	}
	u, err := url.Parse(server)
	if err != nil || !strings.HasPrefix(u.Scheme, "postgres") {
		host, port, _ := net.SplitHostPort(p.Addr())
		return p, server + " host=" + host + " port=" + port, nil // the last value counts
	}
	query := u.Query()
	query.Del("host")
	query.Del("port")
	u.Host, u.RawQuery = p.Addr(), query.Encode()
	return p, u.String(), nil
}
