package check

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
)

// Errorf returns a [mesh.FieldError]. Its reason continues a sentence that begins with the field.
func Errorf(field, format string, args ...any) error {
	return &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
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
	return &mesh.FieldError{Field: field, Reason: reason}
}

// Wait checks the setting of a wait that can be turned off.
func Wait(field string, setting time.Duration) error {
	return fieldError(field, bounds.BadWait(setting))
}

// Tenant checks the Tenant of a [mesh.Defaults].
func Tenant(header string) error {
	return fieldError("defaults.tenant", bounds.BadTenantHeader(header))
}

// Logger returns the logger of a config with the fields Logger and Slog. It is unset if both are.
func Logger(log zerolog.Logger, to *slog.Logger) (zerolog.Logger, error) {
	log, reason := logging.Either(log, to)
	return log, fieldError("slog", reason)
}
