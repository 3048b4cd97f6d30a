package logging

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
)

// FromSlog returns a logger that passes its entries to a slog logger, with their fields as attributes. The slog
// handler gets the context that was set with zerolog's Ctx.
func FromSlog(to *slog.Logger) zerolog.Logger {
	bridge := &slogBridge{handler: to.Handler()}
	return zerolog.New(bridge).Sample(bridge).Hook(bridge)
}

// durationKeys are the keys of the fields that are written with Dur, which zerolog encodes as plain numbers.
var durationKeys = []string{"after", "await_handler", "by", "drain_timeout", "pause", "took", "waited"}

// contextKey is the field in which the hook tells the writer where it left an entry's context.
const contextKey = "slog_context"

// A slogBridge is a logger's sampler, hook and writer. zerolog gives an entry's context only to hooks, and its fields
// only to the writer, so the hook leaves the context in a ring. An entry that is never written therefore leaks nothing.
type slogBridge struct {
	handler  slog.Handler
	lastID   atomic.Int64
	contexts [1024]atomic.Pointer[entryContext]
}

type entryContext struct {
	id  int64
	ctx context.Context
}

// Run implements [zerolog.Hook].
func (b *slogBridge) Run(e *zerolog.Event, _ zerolog.Level, _ string) {
	if ctx := e.GetCtx(); ctx != context.Background() {
		id := b.lastID.Add(1)
		b.contexts[id%int64(len(b.contexts))].Store(&entryContext{id, ctx})
		e.Int64(contextKey, id)
	}
}

// takeContext returns the entry's context, and removes its number from the fields.
func (b *slogBridge) takeContext(fields map[string]any) context.Context {
	number, _ := fields[contextKey].(json.Number)
	delete(fields, contextKey)
	if id, _ := number.Int64(); id > 0 {
		slot := &b.contexts[id%int64(len(b.contexts))]
		if left := slot.Load(); left != nil && left.id == id {
			slot.CompareAndSwap(left, nil)
			return left.ctx
		}
	}
	return context.Background()
}

// Sample checks the handler's level before an entry is built. Disabled levels therefore cost little, and the level may
// change at run time.
func (b *slogBridge) Sample(level zerolog.Level) bool {
	return b.handler.Enabled(context.Background(), slogLevel(level))
}

func (b *slogBridge) Write(entry []byte) (int, error) { return b.WriteLevel(zerolog.NoLevel, entry) }

func (b *slogBridge) WriteLevel(level zerolog.Level, entry []byte) (int, error) {
	if !b.Sample(level) { // check again: zerolog.DisableSampling makes zerolog skip Sample
		return len(entry), nil
	}
	var fields map[string]any
	decoder := json.NewDecoder(bytes.NewReader(entry))
	decoder.UseNumber()
	if err := decoder.Decode(&fields); err != nil {
		return 0, err
	}
	ctx := b.takeContext(fields)
	message, _ := fields[zerolog.MessageFieldName].(string)
	delete(fields, zerolog.MessageFieldName)
	delete(fields, zerolog.LevelFieldName)
	record := slog.NewRecord(time.Now(), slogLevel(level), message, 0)
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		record.AddAttrs(slogAttr(key, fields[key]))
	}
	return len(entry), b.handler.Handle(ctx, record)
}

func slogAttr(key string, value any) slog.Attr {
	if number, ok := value.(json.Number); ok {
		if units, err := number.Float64(); err == nil && slices.Contains(durationKeys, key) {
			return slog.Duration(key, time.Duration(math.Round(units*float64(zerolog.DurationFieldUnit))))
		}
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

// Either returns the logger of a config with the fields Logger and Slog, or why Slog is refused. It is unset if both are.
func Either(log zerolog.Logger, to *slog.Logger) (_ zerolog.Logger, refusal string) {
	switch {
	case to == nil:
		return log, ""
	case !IsZero(log):
		return log, "and Logger are both set: set only one"
	}
	return FromSlog(to), ""
}
