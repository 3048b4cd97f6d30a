package relay

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
)

// After a failed disk write, NATS stores nothing more in that stream until it is restarted. It stays connected and
// answers every request except publishes.
var errNothingStored = errors.New("NATS stores no event: it refuses or ignores every message. If its /healthz names a write error, free the disk, then restart NATS")

// Ready returns an error while every publish fails, or if a missing permission has just restarted the relay.
func (r *Relay) Ready() error {
	if denied := r.recentDenial(); denied != "" {
		return errors.New("the relay cannot work: " + denied)
	}
	if f := r.publishFailures.current(r.cfg.Grace); f != nil && f.last.Sub(f.first) >= r.cfg.Grace {
		return errNothingStored
	}
	return nil
}

// failureStreak tracks publishes that failed with no ack between them.
type failureStreak struct{ span atomic.Pointer[failureSpan] }

type failureSpan struct{ first, last time.Time }

// current returns the streak, or nil if no publish has failed lately, for example because the lease was lost or the
// events were skipped.
func (u *failureStreak) current(grace time.Duration) *failureSpan {
	if f := u.span.Load(); f != nil && time.Since(f.last) < grace+ackTimeout {
		return f
	}
	return nil
}

func (u *failureStreak) acked() {
	if u.span.Load() != nil {
		u.span.Store(nil)
	}
}

func (u *failureStreak) failed(err error, grace time.Duration) {
	// A server with a full disk either does not reply, or replies with the error code of a full stream.
	if !errors.Is(err, jetstream.ErrAsyncPublishTimeout) && !(natsconn.IsStreamFull(err) && strings.Contains(err.Error(), "no space left")) {
		return
	}
	next := failureSpan{time.Now(), time.Now()}
	if f := u.current(grace); f != nil {
		next.first = f.first
	}
	u.span.Store(&next)
}
