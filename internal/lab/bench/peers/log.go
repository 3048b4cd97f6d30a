package main

import (
	"context"
	"log/slog"
	"math"
	"os"
)

// errorLog writes the errors that a library does not return.
func errorLog(ctx context.Context) *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: until{ctx}}))
}

// until lets errors through until ctx ends: after that they say that something was cut off.
type until struct{ ctx context.Context }

func (u until) Level() slog.Level {
	if u.ctx.Err() != nil {
		return math.MaxInt
	}
	return slog.LevelError
}
