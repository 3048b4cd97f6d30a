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
	natsAway sync.Map                  // the addresses that have an outage
	natsBack atomic.Pointer[time.Time] // when the latest outage ended
)

// BeginNATSOutage records an outage until end is called. It returns nil if the process knows of the outage already.
func BeginNATSOutage(address string) (end func()) {
	if _, known := natsAway.LoadOrStore(address, true); known {
		return nil
	}
	return func() {
		natsBack.Store(new(time.Now()))
		natsAway.Delete(address)
	}
}

func natsWasAway() bool {
	for range natsAway.Range {
		return true
	}
	back := natsBack.Load()
	return back != nil && time.Since(*back) < aftermath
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
