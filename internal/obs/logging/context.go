package logging

import (
	"context"
	"slices"
	"sync"

	"github.com/rs/zerolog"
)

type loggerKey struct{}

// With gives a component's logger to the code that it calls. Unlike zerolog's WithContext, it leaves the application's
// own logging alone.
func With(ctx context.Context, log *zerolog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, log)
}

// From returns the logger for a call that has none of its own, such as a write: the context's zerolog logger, or else
// [Configured].
func From(ctx context.Context) *zerolog.Logger {
	if zerolog.Ctx(ctx) == zerolog.Ctx(context.Background()) && zerolog.DefaultContextLogger == nil {
		return Configured(ctx)
	}
	return zerolog.Ctx(ctx)
}

// Configured returns the first logger that exists: that of [With], the oldest of [Share], or [Default].
func Configured(ctx context.Context) *zerolog.Logger {
	if log, ok := ctx.Value(loggerKey{}).(*zerolog.Logger); ok {
		return log
	}
	shared.Lock()
	defer shared.Unlock()
	if len(shared.logs) > 0 {
		return shared.logs[0]
	}
	return new(Default())
}

var shared struct {
	sync.Mutex
	logs []*zerolog.Logger
}

// Share offers a running component's logger to the whole process. Call stop when the component ends, since the logger may
// end with it, as a test's does.
func Share(log zerolog.Logger) (stop func()) {
	shared.Lock()
	defer shared.Unlock()
	shared.logs = append(shared.logs, &log)
	return func() {
		shared.Lock()
		defer shared.Unlock()
		shared.logs = slices.DeleteFunc(shared.logs, func(other *zerolog.Logger) bool { return other == &log })
	}
}
