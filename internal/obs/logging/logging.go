package logging

import (
	"log/slog"
	"reflect"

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

// Default is the logger of a component that was given none. It writes warnings and errors to slog.Default().
func Default() zerolog.Logger { return FromSlog(slog.Default()).Level(zerolog.WarnLevel) }
