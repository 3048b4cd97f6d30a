package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// A journal holds what the world's processes have seen and suffered. Any goroutine may add to it.
type journal struct {
	mu         sync.Mutex
	runs       []*run
	starts     []serviceStart
	troubles   []*span
	acted      map[string]bool
	violations []Violation
}

func (j *journal) add(change func(*journal)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(j)
}

// A run is one call of a handler for one event, or one request to a webhook receiver.
type run struct {
	payload
	reader, process string
	eventID         string
	attempt, last   int // 0 for a webhook
	sequence        int64
	began, ended    time.Time // ended is zero while it runs, and if its process has died
	succeeded       bool
}

// A serviceStart is a handler process whose subscriptions have started.
type serviceStart struct {
	settings       settings
	began, started time.Time
}

// A span is a time during which something lasts.
type span struct {
	mu       *sync.Mutex // the journal's, if other goroutines read the span
	of       string      // the process or server
	from, to time.Time   // to is zero until the end is known
}

func (s *span) end() { s.endIn(0) }

func (s *span) endIn(d time.Duration) {
	if s == nil {
		return
	}
	if s.mu != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
	}
	if end := time.Now().Add(d); s.to.IsZero() || end.Before(s.to) {
		s.to = end
	}
}

func (s *span) overlaps(from, to time.Time) bool {
	return !s.from.After(to) && (s.to.IsZero() || !s.to.Before(from))
}

// aftermath is how long a fault may still show after its end: in leases, timeouts and unacked messages.
const aftermath = 45 * time.Second

// trouble notes that a fault begins, or that a process is down.
func (w *world) trouble(what string) *span {
	s := &span{mu: &w.journal.mu, of: what, from: time.Now()}
	w.log.Info().Msg("trouble for " + what)
	w.journal.add(func(j *journal) { j.troubles = append(j.troubles, s) })
	return s
}

// troubled reports whether a fault may have shown between two times.
func (w *world) troubled(from, to time.Time) (troubled bool) {
	w.journal.add(func(j *journal) {
		troubled = slices.ContainsFunc(j.troubles, func(s *span) bool { return s.overlaps(from.Add(-aftermath), to) })
	})
	return troubled
}

// calmSince reports that no fault has shown since t.
func (w *world) calmSince(t time.Time) bool { return !w.troubled(t, time.Now()) }

// acted notes that a feature has had an effect in this run.
func (w *world) acted(feature string) {
	w.journal.add(func(j *journal) {
		if j.acted == nil {
			j.acted = map[string]bool{}
		}
		j.acted[feature] = true
	})
}

// A Violation is a broken rule.
type Violation struct {
	Rule    string
	Subject string // the subscription, process or command that broke it
	Text    string // what was expected, and what was seen
}

func (v Violation) String() string { return fmt.Sprintf("%s %s: %s", v.Rule, v.Subject, v.Text) }

// fail notes a violation, unless the subject has broken the rule before.
func (w *world) fail(rule, subject, format string, args ...any) {
	v := Violation{rule, subject, fmt.Sprintf(format, args...)}
	w.journal.add(func(j *journal) {
		if !slices.ContainsFunc(j.violations, v.sameRule) {
			w.log.Error().Msg("BROKEN " + v.String())
			j.violations = append(j.violations, v)
		}
	})
}

func (v Violation) sameRule(other Violation) bool {
	return v.Rule == other.Rule && v.Subject == other.Subject
}
