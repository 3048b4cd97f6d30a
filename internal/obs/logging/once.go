package logging

import (
	"context"
	"sync"

	"github.com/rs/zerolog"
)

// From returns the context's logger, or else one that writes to stderr.
func From(ctx context.Context) *zerolog.Logger {
	if zerolog.Ctx(ctx) == zerolog.Ctx(context.Background()) && zerolog.DefaultContextLogger == nil {
		return new(Default())
	}
	return zerolog.Ctx(ctx)
}

// maxMistakes bounds the mistakes that a process remembers. It logs no further ones.
const maxMistakes = 1000

var mistakes = struct {
	sync.Mutex
	seen map[[2]string]bool
}{seen: map[[2]string]bool{}}

// IsNew reports whether this process meets a mistake for the first time in a place, such as an event type. A mistake in
// the code repeats with every event, and needs one warning.
func IsNew(mistake, place string) bool {
	mistakes.Lock()
	defer mistakes.Unlock()
	key := [2]string{mistake, place}
	if mistakes.seen[key] || len(mistakes.seen) >= maxMistakes {
		return false
	}
	mistakes.seen[key] = true
	return true
}
