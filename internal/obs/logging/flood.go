package logging

import (
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/obs/errorgroup"
)

const (
	summaryInterval = 30 * time.Second
	manyRepeats     = 5   // fewer between two summaries may be chance
	maxKinds        = 100 // bounds memory and log volume when every error text differs
)

// A Failure is a handler's failed attempt.
type Failure struct {
	Subscription string // empty for a command
	Consumer     string
	Type         string
	ID           string // event id or command id
	Attempt      int
	Code, Text   string
}

// kind returns the failure without the parts that differ from event to event.
func (f Failure) kind() Failure {
	f.ID = ""
	f.Attempt = 0
	f.Text = errorgroup.Pattern(f.Text)
	return f
}

// A FailureLimiter limits failure logs: the first failure of each kind is logged, and repeats are summarised every 30
// seconds. A kind that did not recur between two summaries is forgotten. A FailureLimiter is safe for concurrent use.
type FailureLimiter struct {
	Log zerolog.Logger // receives the summaries

	mu       sync.Mutex
	kinds    map[Failure]*repeats
	overflow repeats // failures of kinds beyond maxKinds
	timer    *time.Timer
}

type repeats struct {
	count   int
	retried bool // a retry is among them
	last    Failure
}

// First reports whether the caller should log the failure. If not, the next summary counts it.
func (fl *FailureLimiter) First(f Failure) bool {
	f.Text, _, _ = strings.Cut(f.Text, "\n") // without a panic's stack
	kind := f.kind()
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if fl.timer == nil {
		fl.kinds = map[Failure]*repeats{}
		fl.timer = time.AfterFunc(summaryInterval, fl.tick)
	}
	seen := fl.kinds[kind]
	if seen == nil {
		if len(fl.kinds) < maxKinds {
			fl.kinds[kind] = new(repeats)
			return true
		}
		seen = &fl.overflow
	}
	seen.count++
	seen.retried = seen.retried || f.Attempt > 1
	seen.last = f
	return false
}

func (fl *FailureLimiter) tick() {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.summarise()
	if len(fl.kinds) > 0 {
		fl.timer.Reset(summaryInterval)
	} else {
		fl.timer = nil
	}
}

// Flush writes the pending summaries and stops the timer. Call it at shutdown.
func (fl *FailureLimiter) Flush() {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if fl.timer != nil {
		fl.timer.Stop()
		fl.summarise()
		fl.kinds, fl.timer = nil, nil
	}
}

func (fl *FailureLimiter) summarise() {
	for kind, seen := range fl.kinds {
		if seen.count == 0 {
			delete(fl.kinds, kind)
			continue
		}
		if seen.retried || seen.count >= manyRepeats {
			fl.Log.Warn().EmbedObject(seen).Msg("handler keeps failing")
		} else {
			fl.Log.Info().EmbedObject(seen).Msg("handler failed a few more first attempts")
		}
		*seen = repeats{}
	}
	if fl.overflow.count > 0 {
		fl.Log.Warn().EmbedObject(&fl.overflow).Msg("handlers fail with too many different errors to log each")
		fl.overflow.count = 0
	}
}

func (r *repeats) MarshalZerologObject(e *zerolog.Event) {
	if r.last.Subscription != "" {
		e.Str("subscription", r.last.Subscription).Str("event_id", r.last.ID)
	} else {
		e.Str("command_id", r.last.ID)
	}
	e.Str("consumer", r.last.Consumer).Str("type", r.last.Type).Int("failures", r.count).
		Str("error_code", r.last.Code).Str(zerolog.ErrorFieldName, r.last.Text)
}
