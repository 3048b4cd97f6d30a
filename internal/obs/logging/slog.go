package logging

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"
)

// FromSlog returns a logger that passes its entries to a slog logger, with their fields as attributes.
func FromSlog(to *slog.Logger) zerolog.Logger {
	bridge := slogBridge{to.Handler()}
	return zerolog.New(bridge).Sample(bridge)
}

type slogBridge struct{ handler slog.Handler }

// Sample checks the handler's level before an entry is built. Disabled levels therefore cost little, and the level may
// change at run time.
func (b slogBridge) Sample(level zerolog.Level) bool {
	return b.handler.Enabled(context.Background(), slogLevel(level))
}

func (b slogBridge) Write(entry []byte) (int, error) { return b.WriteLevel(zerolog.NoLevel, entry) }

func (b slogBridge) WriteLevel(level zerolog.Level, entry []byte) (int, error) {
	if !b.Sample(level) { // check again: zerolog.DisableSampling makes zerolog skip Sample
		return len(entry), nil
	}
	var fields map[string]any
	decoder := json.NewDecoder(bytes.NewReader(entry))
	decoder.UseNumber()
	if err := decoder.Decode(&fields); err != nil {
		return 0, err
	}
	message, _ := fields[zerolog.MessageFieldName].(string)
	delete(fields, zerolog.MessageFieldName)
	delete(fields, zerolog.LevelFieldName)
	record := slog.NewRecord(time.Now(), slogLevel(level), message, 0)
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		record.AddAttrs(slogAttr(key, fields[key]))
	}
	return len(entry), b.handler.Handle(context.Background(), record)
}

func slogAttr(key string, value any) slog.Attr {
	if number, ok := value.(json.Number); ok {
		if n, err := number.Int64(); err == nil {
			return slog.Int64(key, n)
		}
		if f, err := number.Float64(); err == nil {
			return slog.Float64(key, f)
		}
	}
	return slog.Any(key, value)
}

func slogLevel(level zerolog.Level) slog.Level {
	switch level {
	case zerolog.TraceLevel:
		return slog.LevelDebug - 4
	case zerolog.DebugLevel:
		return slog.LevelDebug
	case zerolog.WarnLevel:
		return slog.LevelWarn
	case zerolog.ErrorLevel, zerolog.FatalLevel, zerolog.PanicLevel:
		return slog.LevelError
	}
	return slog.LevelInfo
}
