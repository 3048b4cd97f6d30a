package logging

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
)

// aftermath is how long after an outage its requests may still time out.
const aftermath = 12 * time.Second

var (
	natsAway    sync.Map // the addresses that have an outage
	connections sync.Map // each open *NATSConn
)

// BeginNATSOutage records an outage until end is called. It returns nil if the process knows of the outage already.
func BeginNATSOutage(address string) (end func()) {
	if _, known := natsAway.LoadOrStore(address, true); known {
		return nil
	}
	return func() { natsAway.Delete(address) }
}

// A NATSConn tells [Retry] whether a connection is lost.
type NATSConn struct {
	lost   atomic.Bool
	backAt atomic.Pointer[time.Time]
}

// AddNATSConn registers a connection until Close.
func AddNATSConn() *NATSConn {
	c := new(NATSConn)
	connections.Store(c, true)
	return c
}

// Lost notes the start of an outage.
func (c *NATSConn) Lost() { c.lost.Store(true) }

// Back notes its end.
func (c *NATSConn) Back() {
	c.backAt.Store(new(time.Now()))
	c.lost.Store(false)
}

// Close forgets the connection.
func (c *NATSConn) Close() { connections.Delete(c) }

// natsWasAway needs all connections to be lost. A timeout does not name its connection, and may be news of another server.
func natsWasAway() (away bool) {
	for key := range connections.Range {
		c := key.(*NATSConn)
		away = c.lost.Load() || c.backAt.Load() != nil && time.Since(*c.backAt.Load()) < aftermath
		if !away {
			break
		}
	}
	return away
}

var (
	disconnected = []error{nats.ErrReconnectBufExceeded, nats.ErrDisconnected, nats.ErrConnectionReconnecting, jetstream.ErrServerShutdown}
	unanswered   = []error{context.DeadlineExceeded, nats.ErrTimeout, nats.ErrNoResponders, jetstream.ErrNoStreamResponse, jetstream.ErrNoHeartbeat, jetstream.ErrAsyncPublishTimeout}
)

// Retry starts a warning about work that failed and will be retried. If the cause is a lost NATS connection the
// entry has debug level: the mesh logs the outage once, and every loop would repeat it each second.
func Retry(log zerolog.Logger, err error) *zerolog.Event {
	is := func(target error) bool { return errors.Is(err, target) }
	if slices.ContainsFunc(disconnected, is) || slices.ContainsFunc(unanswered, is) && natsWasAway() {
		return log.Debug().Err(err)
	}
	return log.Warn().Err(err)
}
