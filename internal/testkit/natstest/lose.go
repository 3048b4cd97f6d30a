package natstest

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
)

// LoseFirstCreation returns the options of a connection whose first request to create a stream gets no answer. The
// request goes to nc instead, so that the server does not report a missing responder.
func LoseFirstCreation(tb testing.TB, nc *nats.Conn) []nats.Option {
	tb.Helper()
	_, err := nc.SubscribeSync("$NO.>")
	if err == nil {
		err = nc.Flush()
	}
	if err != nil {
		tb.Fatalf("natstest: %v", err)
	}
	return []nats.Option{nats.SetCustomDialer(new(losingDialer))}
}

type losingDialer struct{ lost atomic.Bool }

func (d *losingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return losingConn{conn, d}, nil
}

type losingConn struct {
	net.Conn
	dialer *losingDialer
}

func (c losingConn) Write(p []byte) (int, error) {
	if create := []byte("$JS.API.STREAM.CREATE."); bytes.Contains(p, create) && !c.dialer.lost.Swap(true) {
		p = bytes.Replace(p, create, []byte("$NO.API.STREAM.CREATE."), 1)
	}
	return c.Conn.Write(p)
}
