package logging

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
)

// aftermath is how long after an outage its requests may still time out.
const aftermath = 12 * time.Second

var natsOutages struct {
	sync.Mutex
	open    int
	endedAt time.Time
}

// NATSAway tells [Retry] that a connection of this process is lost, until back is called.
func NATSAway() (back func()) {
	natsOutages.Lock()
	defer natsOutages.Unlock()
	natsOutages.open++
	return sync.OnceFunc(func() {
		natsOutages.Lock()
		defer natsOutages.Unlock()
		natsOutages.open--
		natsOutages.endedAt = time.Now()
	})
}

func natsWasAway() bool {
	natsOutages.Lock()
	defer natsOutages.Unlock()
	return natsOutages.open > 0 || time.Since(natsOutages.endedAt) < aftermath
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
