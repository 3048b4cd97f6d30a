package command

import (
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
)

// logFailure logs a failed attempt; cmd already includes the failure. Repeats of the same failure are logged at debug
// level, and summarised later.
func (e *execution) logFailure(cmd *Command) {
	cause := func(entry *zerolog.Event) {
		entry.Int("attempt", cmd.lastAttempt()).Str("error_code", cmd.ErrorCode).Str(zerolog.ErrorFieldName, cmd.ErrorMessage)
	}
	if cmd.NextRetryAt.IsZero() {
		e.log.Error().Func(cause).Msg("handler failed, the command is exhausted")
		return
	}
	level := zerolog.DebugLevel
	if e.runner.executor.flood.First(logging.Failure{Consumer: cmd.Consumer, Type: cmd.Type, ID: cmd.ID, Attempt: cmd.lastAttempt(), Code: cmd.ErrorCode, Text: cmd.ErrorMessage}) {
		level = zerolog.WarnLevel
	}
	e.log.WithLevel(level).Func(cause).Time("next_try", cmd.NextRetryAt).Msg("handler failed, the command will be retried")
}
