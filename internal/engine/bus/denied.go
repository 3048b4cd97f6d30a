package bus

import (
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
)

// OnDenied calls fn, until stop is called, with every permission error on the mesh's
// connection. fn reports whether it handles the error, and must return soon.
// The errors may come from other users of the same connection.
func (b *Bus) OnDenied(fn func(*mesh.PermissionError) bool) (stop func()) {
	return b.JS.OnDenied(func(d *natsconn.Denial) bool { return fn((*mesh.PermissionError)(d)) })
}

// denialLogInterval is the minimum time between log entries of [Bus.LogDenials].
const denialLogInterval = 10 * time.Second

// LogDenials logs denials that no caller waits for, such as of acks, until stop is called. It calls seen for each.
func (b *Bus) LogDenials(seen func()) (stop func()) {
	var mu sync.Mutex
	var last time.Time
	return b.JS.OnUnhandled(func(d *natsconn.Denial) bool {
		e := (*mesh.PermissionError)(d)
		if !wire.MentionsMesh(b.Names, e.Subject) && !e.Inbox {
			return false
		}
		seen()
		mu.Lock()
		defer mu.Unlock()
		if last.IsZero() || time.Since(last) > denialLogInterval {
			last = time.Now()
			LogFault(b.Log, e).Msg("the NATS user lacks a permission")
		}
		return true
	})
}

// LogFault starts a log entry for a failure that will be retried. A permission error needs an operator, so it is logged
// as an error with its subject. Other failures are warnings.
func LogFault(log zerolog.Logger, err error) *zerolog.Event {
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return log.Error().Err(err).Str("subject", denied.Subject)
	}
	return logging.Retry(log, err)
}

// LogTransient is like [LogFault], but logs everything except permission errors at debug level.
func LogTransient(log zerolog.Logger, err error) *zerolog.Event {
	if errors.Is(err, nats.ErrPermissionViolation) {
		return LogFault(log, err)
	}
	return log.Debug().Err(err)
}
