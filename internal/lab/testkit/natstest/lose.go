package natstest

import (
	"bytes"
	"net"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
)

// LoseFirstCreations returns the options of a connection on which the first stream's creation gets no answer, twice: one
// call of ApplyTopology makes both requests. They go to nc instead, so that the server does not report a missing responder.
func LoseFirstCreations(tb testing.TB, nc *nats.Conn) []nats.Option {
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

type losingDialer struct {
	first atomic.Value // the subject of the first creation
	tries atomic.Int64
}

var creation = regexp.MustCompile(`\$JS\.API\.STREAM\.CREATE\.\S+ `)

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
	return c.Conn.Write(creation.ReplaceAllFunc(p, func(subject []byte) []byte {
		c.dialer.first.CompareAndSwap(nil, string(subject))
		if c.dialer.first.Load() == string(subject) && c.dialer.tries.Add(1) <= 2 {
			return bytes.Replace(subject, []byte("$JS"), []byte("$NO"), 1)
		}
		return subject
	}))
}
