// Package taptypes stores which event types a tap has ever handled, and which it has passed over.
//
// Both are in one document for each tap, so compare-and-set orders them: an event is passed over only within a recorded span, and no
// span grows once its type has a handler. The span is then due, and stays until a refill covers it.
package taptypes

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/roster"
)

const (
	keyPrefix = "types." // and the tap's name, in the KV bucket mesh-floors

	// Any is every type of a consumer, as mesh.AnyType.
	Any = "*"

	// maxSpans bounds the spans of single types. Further types share one span for each consumer and outbox.
	maxSpans = 100
	// ahead is how far a span reaches into the future, so that a type costs one write in this time.
	ahead = time.Minute
	// keep is how long a span outlives its last event; far longer than an outbox keeps rows by default.
	keep = 90 * 24 * time.Hour
)

// Key is the key of a tap's [Types].
func Key(tap string) string { return keyPrefix + tap }

// Routes are event types by consumer.
type Routes map[string][]string

// Types is the document of one tap. It has its own key, because older programs drop the fields of a checkpoint that they do not know.
type Types struct {
	Handled Routes `json:"handled"` // by any process, at any time
	Passed  []Span `json:"passed,omitempty"`
	// Round rises when a span becomes due. Refills name their messages by it, or the stream would drop them as duplicates of a
	// refill that was passed over.
	Round int `json:"round,omitempty"`
}

// A Span says when the events of a type that were passed over were published, by the clock of NATS.
type Span struct {
	Consumer string    `json:"consumer"`
	Type     string    `json:"type"`   // or Any
	Source   string    `json:"source"` // their outbox; "" stands for any
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
}

// Beginning is the Since of events whose first publication is unknown.
var Beginning = time.Unix(0, 0).UTC()

// Same reports whether both spans are about the same events, whatever their times.
func (s Span) Same(o Span) bool {
	return s.Consumer == o.Consumer && s.Type == o.Type && s.Source == o.Source
}

// Expired reports whether the span is too old to be refilled.
func (s Span) Expired(now time.Time) bool { return now.Sub(s.Until) > keep }

// Handles reports whether the tap has, or had, a handler for a type.
func (t *Types) Handles(consumer, eventType string) bool {
	return slices.Contains(t.Handled[consumer], eventType) || slices.Contains(t.Handled[consumer], Any)
}

// Due lists the spans whose type has a handler now.
func (t *Types) Due() []Span {
	return slices.DeleteFunc(slices.Clone(t.Passed), func(s Span) bool { return !t.Handles(s.Consumer, s.Type) })
}

// Learn adds handlers. The spans that become due end at the given time, unless it is zero.
func (t *Types) Learn(routes Routes, end time.Time) (changed bool) {
	for consumer, types := range routes {
		for _, eventType := range types {
			if !t.Handles(consumer, eventType) {
				t.learn(consumer, eventType, end)
				changed = true
			}
		}
	}
	return changed
}

func (t *Types) learn(consumer, eventType string, end time.Time) {
	for _, s := range t.Passed {
		if s.Consumer == consumer && s.Type == Any && eventType != Any { // the type may be among them
			s.Type = eventType
			t.merge(s)
		}
	}
	for i := range t.Passed {
		s := &t.Passed[i]
		if s.Consumer != consumer || eventType != Any && s.Type != eventType || t.Handles(consumer, s.Type) {
			continue
		}
		if !end.IsZero() && end.Before(s.Until) {
			s.Until = end.UTC()
		}
		t.Round++
	}
	if t.Handled == nil {
		t.Handled = Routes{}
	}
	t.Handled[consumer] = append(t.Handled[consumer], eventType)
}

// LearnFrom adds the handlers of running processes: those of older releases announce them nowhere else.
func (t *Types) LearnFrom(processes []roster.Process, tap string) (changed bool) {
	for _, p := range processes {
		if s := p.Subscription(tap); s != nil {
			changed = t.Learn(s.Routes, time.Time{}) || changed
		}
	}
	return changed
}

// Covers reports whether a recorded span includes the given one.
func (t *Types) Covers(e Span) bool {
	return slices.ContainsFunc(t.Passed, func(s Span) bool {
		return s.Consumer == e.Consumer && (s.Type == e.Type || s.Type == Any) && (s.Source == e.Source || s.Source == "") &&
			!s.Since.After(e.Since) && !s.Until.Before(e.Until)
	})
}

// Pass records a span of a type that has no handler, and reports whether it is a new one.
func (t *Types) Pass(e Span, now time.Time) (first bool) {
	t.Passed = slices.DeleteFunc(t.Passed, func(s Span) bool { return s.Expired(now) })
	if now.After(e.Until) {
		e.Until = now
	}
	e.Since, e.Until = e.Since.UTC(), e.Until.Add(ahead).UTC()
	if len(t.Passed) >= maxSpans && !slices.ContainsFunc(t.Passed, e.Same) {
		e.Type = Any
	}
	if len(t.Passed) >= 2*maxSpans && !slices.ContainsFunc(t.Passed, e.Same) {
		e.Source = ""
	}
	return t.merge(e)
}

func (t *Types) merge(e Span) (added bool) {
	i := slices.IndexFunc(t.Passed, e.Same)
	if i < 0 {
		t.Passed = append(t.Passed, e)
		return true
	}
	s := &t.Passed[i]
	if e.Since.Before(s.Since) {
		s.Since = e.Since
	}
	if e.Until.After(s.Until) {
		s.Until = e.Until
	}
	return false
}

// All reads the documents of all taps, by name.
func All(ctx context.Context, floors *kv.Bucket) (map[string]Types, error) {
	return kv.Under[Types](ctx, floors, keyPrefix)
}

// Current reads a tap's document, after it has added the handlers of the running processes.
func Current(ctx context.Context, floors *kv.Bucket, tap string, now time.Time) (t Types, err error) {
	if _, _, err := floors.Load(ctx, Key(tap), &t); err != nil || len(t.Passed) == 0 {
		return t, err
	}
	processes, err := roster.List(ctx, floors, now)
	if err != nil {
		return t, err
	}
	return kv.Change(ctx, floors, Key(tap), func(t *Types, found bool) bool { return found && t.LearnFrom(processes, tap) })
}

// Close removes spans that were due.
func Close(ctx context.Context, floors *kv.Bucket, tap string, spans []Span) error {
	if len(spans) == 0 {
		return nil
	}
	_, err := kv.Change(ctx, floors, Key(tap), func(t *Types, found bool) bool {
		t.Passed = slices.DeleteFunc(t.Passed, func(s Span) bool { return slices.ContainsFunc(spans, s.Same) })
		return found
	})
	return err
}

// Rename moves a tap's document to another name. It may be repeated.
func Rename(ctx context.Context, floors *kv.Bucket, from, to string) error {
	var t Types
	if _, found, err := floors.Load(ctx, Key(from), &t); err != nil || !found {
		return err
	}
	if err := floors.Set(ctx, Key(to), t); err != nil {
		return err
	}
	return floors.Delete(ctx, Key(from))
}
