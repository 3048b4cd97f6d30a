package main

import (
	"context"
	"log/slog"
	"math"
	"os"
)

// errorLog returns a logger for the errors that a library logs instead of returning.
func errorLog(ctx context.Context) *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: errorsUntilDone{ctx}}))
}

// errorsUntilDone is a log level that passes errors until ctx ends. Later errors only report the shutdown.
type errorsUntilDone struct{ ctx context.Context }

func (u errorsUntilDone) Level() slog.Level {
	if u.ctx.Err() != nil {
		return math.MaxInt
	}
	return slog.LevelError
}
