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

// NATS starts a proxy in front of a NATS server, and returns the URL to connect through it. The server's URL must have
// a port.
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

// Postgres starts a proxy in front of the first host in a connection string, and returns the string to connect through
// it.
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
		return p, server + " host=" + host + " port=" + port, nil // the last value of a keyword wins
	}
	query := u.Query()
	query.Del("host")
	query.Del("port")
	u.Host = p.Addr()
	u.RawQuery = query.Encode()
	return p, u.String(), nil
}
