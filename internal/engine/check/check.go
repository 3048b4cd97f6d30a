package check

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh/event"
)

// Errorf returns a [event.FieldError]. Its reason continues a sentence that begins with the field.
func Errorf(field, format string, args ...any) error {
	return &event.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// Consumer checks the name of a consumer.
func Consumer(s string) error { return fieldError("consumer", bounds.BadConsumer(s)) }

// Type checks the name of an event type.
func Type(field, s string) error { return fieldError(field, bounds.BadType(s)) }

// Text checks one line of 1 to limit bytes of UTF-8.
func Text(field, s string, limit int) error { return fieldError(field, bounds.BadText(s, limit)) }

// Retention refuses a plain number, such as 28 for days or 2592000 for seconds, which would keep nothing. Tests use a
// nanosecond or whole microseconds to force a purge.
func Retention(field string, d time.Duration) error {
	small := d < time.Millisecond && d%time.Microsecond != 0
	hoursInSeconds := d < time.Second && d%3600 == 0 && d%time.Millisecond != 0
	if d > time.Nanosecond && (small || hoursInSeconds) {
		return Errorf(field, "is only %s: multiply it by a unit, such as time.Hour", d)
	}
	return nil
}

func fieldError(field, reason string) error {
	if reason == "" {
		return nil
	}
	return &event.FieldError{Field: field, Reason: reason}
}

// Logger returns the logger of a config with the fields Logger and Slog. It is unset if both are.
func Logger(log zerolog.Logger, to *slog.Logger) (zerolog.Logger, error) {
	switch {
	case to == nil:
		return log, nil
	case !logging.IsZero(log):
		return log, Errorf("slog", "and Logger are both set: set only one")
	}
	return logging.FromSlog(to), nil
}

// Domain checks the name of a JetStream domain, which becomes one token of a subject. It may be empty.
func Domain(name string) error {
	if strings.ContainsAny(name, ".*> ") || bounds.HasControl(name) || len(name) > 255 {
		return Errorf("domain", "must be one word without dots or wildcards, like `domain` in the hub's jetstream block, not %q", bounds.Clip(name, 40))
	}
	return nil
}
