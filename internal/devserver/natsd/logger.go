package natsd

import (
	"fmt"
	"strings"
	"sync"

	"github.com/rs/zerolog"
)

// logger forwards the server's log to zerolog. The server logs no structured fields, so each line becomes a message.
type logger struct {
	to              zerolog.Logger
	randomPasswords bool

	mu      sync.Mutex
	fatal   error // the first fatal error during startup
	started bool
}

func (l *logger) Noticef(format string, v ...any) { l.to.Debug().Msgf(format, v...) }
func (l *logger) Errorf(format string, v ...any)  { l.to.Error().Msgf(format, v...) }
func (l *logger) Debugf(format string, v ...any)  { l.to.Trace().Msgf(format, v...) }
func (l *logger) Tracef(format string, v ...any)  { l.to.Trace().Msgf(format, v...) }

func (l *logger) Warnf(format string, v ...any) {
	if l.randomPasswords && strings.HasPrefix(format, "Plaintext passwords detected") {
		l.Noticef(format, v...)
		return
	}
	l.to.Warn().Msgf(format, v...)
}

// Fatalf records or logs the error. Unlike the server's own logger, it does not exit the process.
func (l *logger) Fatalf(format string, v ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.started:
		l.to.Error().Msgf(format, v...)
	case l.fatal == nil:
		l.fatal = fmt.Errorf("%s", fmt.Sprintf(format, v...))
	}
}

func (l *logger) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fatal
}

// finishStartup returns the fatal error of the startup, if any. Later fatal errors are only logged.
func (l *logger) finishStartup() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.started = true
	return l.fatal
}
