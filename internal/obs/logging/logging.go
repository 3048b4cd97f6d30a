package logging

import (
	"errors"
	"io"
	"os"
	"reflect"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
)

// IsZero reports whether a logger was left unset. zerolog.Nop() counts as set.
func IsZero(log zerolog.Logger) bool { return reflect.ValueOf(log).IsZero() }

// Or returns log, or fallback if log was left unset.
func Or(log, fallback zerolog.Logger) zerolog.Logger {
	if IsZero(log) {
		return fallback
	}
	return log
}

// Default writes warnings and errors to stderr: as text on a terminal, as JSON elsewhere.
func Default() zerolog.Logger {
	var out io.Writer = os.Stderr
	if info, err := os.Stderr.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
		out = zerolog.ConsoleWriter{Out: out, TimeFormat: time.TimeOnly, NoColor: true}
	}
	return zerolog.New(out).Level(zerolog.WarnLevel).With().Timestamp().Logger()
}

// Retry starts a warning about work that failed and will be retried. If the cause is a lost NATS connection the
// entry has debug level: the mesh logs the outage once, and every loop would repeat it each second.
func Retry(log zerolog.Logger, err error) *zerolog.Event {
	for _, away := range []error{nats.ErrReconnectBufExceeded, nats.ErrDisconnected, nats.ErrConnectionReconnecting, jetstream.ErrServerShutdown} {
		if errors.Is(err, away) {
			return log.Debug().Err(err)
		}
	}
	return log.Warn().Err(err)
}
