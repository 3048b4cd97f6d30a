package relay

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/natsconn"
)

// After a failed write to its disk, NATS stores nothing more in that stream until it is restarted. It stays connected and answers
// every request but a publish.
var errNothingStored = errors.New("NATS stores no event: every publish fails. If its /healthz names a write error, free the disk, then restart NATS")

// Ready returns an error while every publish fails, or if a missing permission has just restarted the relay.
func (r *Relay) Ready() error {
	if denied := r.recentDenial(); denied != "" {
		return errors.New("the relay cannot work: " + denied)
	}
	if f := r.unstored.current(r.cfg.Grace); f != nil && f.last.Sub(f.first) >= r.cfg.Grace {
		return errNothingStored
	}
	return nil
}

// unstored tracks publishes that failed with no ack between them.
type unstored struct{ run atomic.Pointer[failureRun] }

type failureRun struct{ first, last time.Time }

// current is nil if nothing has failed lately: the relay may have lost its lease, or the events were skipped.
func (u *unstored) current(grace time.Duration) *failureRun {
	if f := u.run.Load(); f != nil && time.Since(f.last) < grace+ackTimeout {
		return f
	}
	return nil
}

func (u *unstored) acked() {
	if u.run.Load() != nil {
		u.run.Store(nil)
	}
}

func (u *unstored) failed(err error, grace time.Duration) {
	// A server that does answer uses the code of a full stream.
	if !errors.Is(err, jetstream.ErrAsyncPublishTimeout) && !(natsconn.StreamFull(err) && strings.Contains(err.Error(), "no space left")) {
		return
	}
	next := failureRun{time.Now(), time.Now()}
	if f := u.current(grace); f != nil {
		next.first = f.first
	}
	u.run.Store(&next)
}
