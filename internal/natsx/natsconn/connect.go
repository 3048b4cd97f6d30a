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
		nats.FlusherTimeout(10 * time.Second), // by default a hung server blocks the connection for a minute
		nats.ReconnectWait(250 * time.Millisecond),
		nats.ReconnectJitter(250*time.Millisecond, time.Second),
		nats.PingInterval(10 * time.Second),
		nats.MaxPingsOutstanding(2),
		nats.IgnoreAuthErrorAbort(), // keep reconnecting: expired credentials may be renewed
	}
	first := &connectWatcher{log: new(connLog)}
	last := func(o *nats.Options) error {
		o.Servers = inheritUser(o.Servers)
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
	stateOf(nc, first.log)
	return nc, nil
}

// connState is the per-connection state, shared by all meshes that use the connection.
type connState struct {
	log     *connLog
	denials denials
}

var connections sync.Map // maps weak.Pointer[nats.Conn] to *connState

// stateOf returns a connection's state. The first call creates it with log; later calls ignore log.
func stateOf(nc *nats.Conn, log *connLog) *connState {
	key := weak.Make(nc)
	actual, known := connections.LoadOrStore(key, &connState{log: log})
	if !known {
		runtime.AddCleanup(nc, func(key weak.Pointer[nats.Conn]) { connections.Delete(key) }, key)
	}
	return actual.(*connState)
}
