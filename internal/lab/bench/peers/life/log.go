package main

import (
	"log/slog"
	"os"

	"github.com/rs/zerolog"
)

// The libraries log only errors, since logging would count as their CPU time.
var (
	errorLog  = zerolog.New(os.Stderr).Level(zerolog.ErrorLevel)
	errorSlog = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
)
