package natsconn

import (
	"fmt"
	"runtime"
	"sync"
	"time"
	"weak"

	"github.com/nats-io/nats.go"
)

// Connect implements mesh.Connect, which documents the settings.
func Connect(urls string, opts ...nats.Option) (*nats.Conn, error) {
	own := []nats.Option{
		nats.Name("jetmesh"),
		nats.MaxReconnects(-1),
		nats.RetryOnFailedConnect(true),
		nats.ReconnectBufSize(-1),
		nats.FlusherTimeout(10 * time.Second), // a server that hangs does not hold the connection for a minute
		nats.ReconnectWait(250 * time.Millisecond),
		nats.ReconnectJitter(250*time.Millisecond, time.Second),
		nats.PingInterval(10 * time.Second),
		nats.MaxPingsOutstanding(2),
		nats.IgnoreAuthErrorAbort(), // credentials that expired and are renewed later do not close it
	}
	first := &firstConnect{log: new(connLog)}
	last := func(o *nats.Options) error {
		o.Servers = withUser(o.Servers)
		o.CustomDialer = newDialer(o)
		if o.ReconnectErrCB == nil {
			first.watch(o)
		}
		return nil
	}
	nc, err := nats.Connect(urls, append(append(own, opts...), last)...)
	if err != nil {
		first.stop()
		return nil, fmt.Errorf("mesh: connect to NATS: %w", err)
	}
	sharedBy(nc, first.log)
	return nc, nil
}

// shared is the state of one connection, however many meshes use it.
type shared struct {
	log     *connLog
	denials denials
}

var connections sync.Map // weak.Pointer[nats.Conn] to *shared

// sharedBy returns a connection's state. The first call supplies its log.
func sharedBy(nc *nats.Conn, log *connLog) *shared {
	key := weak.Make(nc)
	actual, known := connections.LoadOrStore(key, &shared{log: log})
	if !known {
		runtime.AddCleanup(nc, func(key weak.Pointer[nats.Conn]) { connections.Delete(key) }, key)
	}
	return actual.(*shared)
}
