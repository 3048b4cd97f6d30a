package consume

import (
	"context"

	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/logging"
)

// logFailure logs a failed attempt that will be retried. Repeats of the same failure are logged at debug level, and
// summarised later.
func (d *delivery) logFailure(ctx context.Context, rec *meshtype.Record) {
	if ledger.FunctionIsDue(rec) && rec.OnExhausted.Failures == 0 {
		return // the function's result tells what becomes of the event
	}
	level := zerolog.DebugLevel
	if d.r.pool.flood.First(logging.Failure{
		Subscription: d.sub.Name, Consumer: d.event.Consumer, Type: d.event.Type, ID: d.event.ID,
		Attempt: ledger.LastAttempt(rec), Code: rec.ErrorCode, Text: rec.ErrorMessage,
	}) {
		level = zerolog.WarnLevel
	}
	d.withFailure(ctx, d.r.log.WithLevel(level), rec).Time("next_try", rec.NextRetryAt).Msg("handler failed, the event will be retried")
}

// logDeadLetter logs every dead letter, even in a flood: each one needs an operator.
func (d *delivery) logDeadLetter(ctx context.Context, rec *meshtype.Record) {
	if rec.EventID != "" { // reject has already logged a message that is not an event
		d.withFailure(ctx, d.r.log.Error(), rec).Msg("handler failed, the event is exhausted")
	}
}

// withFailure adds the failure's fields to a log entry. It also attaches the handler's trace context, so that a slog
// handler can read further fields from it.
func (d *delivery) withFailure(ctx context.Context, entry *zerolog.Event, rec *meshtype.Record) *zerolog.Event {
	if !entry.Enabled() {
		return entry
	}
	ctx = d.event.TraceContext(ctx)
	if d.span != nil {
		ctx = trace.ContextWithSpan(ctx, d.span)
	}
	return entry.Ctx(ctx).Str("event_id", d.event.ID).Str("consumer", d.event.Consumer).Str("type", d.event.Type).Str("trace_id", d.event.TraceID).
		Int("attempt", ledger.LastAttempt(rec)).Str("error_code", rec.ErrorCode).Str(zerolog.ErrorFieldName, rec.ErrorMessage)
}

// logPostponement logs the reason of an event that waits in the stream, since no row shows it.
func (d *delivery) logPostponement(reason string) {
	d.r.postponements.Do(func() {
		d.r.log.Info().Str("event_id", d.event.ID).Str("type", d.event.Type).Str(zerolog.ErrorFieldName, reason).Msg("handler has postponed an event")
	})
}
