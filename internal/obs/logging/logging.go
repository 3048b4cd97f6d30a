package logging

import (
	"io"
	"os"
	"reflect"
	"time"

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
