package relay

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
)

// After a failed disk write, NATS stores nothing more in that stream until it is restarted. It stays connected and
// answers every request except publishes.
var errNothingStored = errors.New("NATS stores no event: every publish fails. If its /healthz names a write error, free the disk, then restart NATS")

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

// logFault starts a log entry for an operation that will be retried. A missing permission needs an operator, so it is
// logged as an error, with its subject. Other errors use the given level.
func (r *Relay) logFault(level zerolog.Level, err error) *zerolog.Event {
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return r.log.Error().Err(err).Str("subject", denied.Subject)
	}
	if level == zerolog.WarnLevel {
		return logging.Retry(r.log, err)
	}
	return r.log.WithLevel(level).Err(err)
}

// A permissionDenial is a permission error from Postgres or NATS.
type permissionDenial struct {
	text string
	at   time.Time
}

// denialTTL is how long Ready reports a denial. It exceeds the pause between sessions, so a permission that is still
// missing is reported without interruption.
const denialTTL = 5 * time.Second

func (r *Relay) recordDenial(err error) {
	text := pgrights.DescribeDenial(err)
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok {
		text = denied.Error()
	}
	r.denial.Store(&permissionDenial{text, time.Now()})
}

// recentDenial describes the missing permission that restarted the relay within denialTTL, or returns "".
func (r *Relay) recentDenial() string {
	if d := r.denial.Load(); d != nil && time.Since(d.at) < denialTTL {
		return d.text
	}
	return ""
}
