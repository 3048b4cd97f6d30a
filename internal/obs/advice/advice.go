package advice

import (
	"context"
	"os"
	"strings"
	"sync"

	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
)

const (
	// Variable lists the codes to ignore, separated by commas. Unknown codes may be those of another release.
	Variable = "JETMESH_IGNORE_ADVICE"
	// Field holds the code in a log entry.
	Field = "advice_code"
)

// Ignored reports whether the user has turned the advice off.
func (c Code) Ignored() bool {
	for name := range strings.SplitSeq(os.Getenv(Variable), ",") {
		if c != "" && strings.TrimSpace(name) == string(c) {
			return true
		}
	}
	return false
}

// Warn starts the advice's log entry. The entry is disabled if the code is ignored.
func (c Code) Warn(log *zerolog.Logger) *zerolog.Event {
	if c.Ignored() {
		return nil
	}
	return log.Warn().Str(Field, string(c))
}

// WarnOnce is [Code.Warn] for a mistake that repeats with every event. A process, or a [Test], logs it once for each
// place, such as an event type. The context decides on the logger.
func (c Code) WarnOnce(ctx context.Context, place string) *zerolog.Event {
	if !c.IsNew(ctx, place) {
		return nil
	}
	return c.Warn(Logger(ctx)).Ctx(ctx)
}

// IsNew is the condition of [Code.WarnOnce], for a caller that has a logger.
func (c Code) IsNew(ctx context.Context, place string) bool {
	if t := testOf(ctx); t != nil {
		return t.given.add(c, place)
	}
	return given.add(c, place)
}

// Logger returns the logger for the advice of a call that has none of its own.
func Logger(ctx context.Context) *zerolog.Logger { return TestLoggerOr(ctx, logging.From(ctx)) }

// Receive makes log the [Logger] of the returned context, and until stop also of contexts without one. The components of
// a [Test] must not get the advice of parallel tests, so they share nothing.
func Receive(ctx context.Context, log zerolog.Logger) (_ context.Context, stop func()) {
	ctx = logging.With(ctx, &log)
	if InTest(ctx) {
		return ctx, func() {}
	}
	return ctx, logging.Share(log)
}

// maxPlaces bounds the places that are remembered for each code. Further ones get no advice.
const maxPlaces = 1000

// A history has the places for which each advice was given.
type history struct {
	mu     sync.Mutex
	places map[Code]map[string]bool
}

var given history

func (h *history) add(c Code, place string) (isNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.places[c][place] || len(h.places[c]) >= maxPlaces {
		return false
	}
	if h.places == nil {
		h.places = map[Code]map[string]bool{}
	}
	if h.places[c] == nil {
		h.places[c] = map[string]bool{}
	}
	h.places[c][place] = true
	return true
}
