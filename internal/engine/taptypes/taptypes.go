package taptypes

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
)

const (

	// Any stands for all event types of a consumer, like mesh.AnyType.
	Any = "*"

	// maxSpans bounds the time ranges of skipped events that are kept for single types. Further types share one range
	// per consumer and outbox.
	maxSpans = 100
	// spanLookahead is how far a time range of skipped events extends into the future, so that a type needs only one
	// write in that time.
	spanLookahead = time.Minute
	// spanRetention is how long a time range of skipped events is kept after its last event. It is far longer than an
	// outbox's default retention.
	spanRetention = 90 * 24 * time.Hour
)

// Routes maps each consumer to its event types.
type Routes map[string][]string

// Types is the stored document of one tap.
type Types struct {
	Handled Routes `json:"handled"` // types that any process has ever had a handler for
	Passed  []Span `json:"passed,omitempty"`
	// Round increases when a skipped type gets a handler. Refills put it in their message ids; otherwise the stream
	// would drop the messages as duplicates of an earlier refill that the tap skipped.
	Round int `json:"round,omitempty"`
}

// A Span is the period in which the events of one type that a tap skipped were published, by the NATS server's clock.
type Span struct {
	Consumer string    `json:"consumer"`
	Type     string    `json:"type"`   // an event type, or Any
	Source   string    `json:"source"` // source id of the events' outbox; "" means any outbox
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
}

// UnknownSince is the value of Span.Since when the events' first publication time is unknown.
var UnknownSince = time.Unix(0, 0).UTC()

// SameKey reports whether both spans have the same consumer, type and source. It ignores their times.
func (s Span) SameKey(o Span) bool {
	return s.Consumer == o.Consumer && s.Type == o.Type && s.Source == o.Source
}

// Expired reports whether the span is too old to be refilled.
func (s Span) Expired(now time.Time) bool { return now.Sub(s.Until) > spanRetention }

// Handles reports whether the tap has, or had, a handler for a type.
func (t *Types) Handles(consumer, eventType string) bool {
	return slices.Contains(t.Handled[consumer], eventType) || slices.Contains(t.Handled[consumer], Any)
}

// Due lists the time ranges of skipped events whose type has a handler now, so that they can be refilled.
func (t *Types) Due() []Span {
	return slices.DeleteFunc(slices.Clone(t.Passed), func(s Span) bool { return !t.Handles(s.Consumer, s.Type) })
}

// Learn records that the tap handles the given routes. If end is not zero, the time ranges in which those types were
// skipped are cut off at end.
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
		// A range shared by several types may include events of this type.
		if s.Consumer == consumer && s.Type == Any && eventType != Any {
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

// LearnFrom records the routes in the running processes' roster entries. A full bucket may have kept them out of the
// document.
func (t *Types) LearnFrom(processes []roster.Process, tap string) (changed bool) {
	for _, p := range processes {
		if s := p.Subscription(tap); s != nil {
			changed = t.Learn(s.Routes, time.Time{}) || changed
		}
	}
	return changed
}

// Covers reports whether a recorded time range of skipped events includes e.
func (t *Types) Covers(e Span) bool {
	return slices.ContainsFunc(t.Passed, func(s Span) bool {
		return s.Consumer == e.Consumer && (s.Type == e.Type || s.Type == Any) && (s.Source == e.Source || s.Source == "") &&
			!s.Since.After(e.Since) && !s.Until.Before(e.Until)
	})
}

// Pass records that the tap skipped events of a type without a handler. It reports whether this began a new time range.
func (t *Types) Pass(e Span, now time.Time) (first bool) {
	t.Passed = slices.DeleteFunc(t.Passed, func(s Span) bool { return s.Expired(now) })
	if now.After(e.Until) {
		e.Until = now
	}
	e.Since = e.Since.UTC()
	e.Until = e.Until.Add(spanLookahead).UTC()
	if len(t.Passed) >= maxSpans && !slices.ContainsFunc(t.Passed, e.SameKey) {
		e.Type = Any
	}
	if len(t.Passed) >= 2*maxSpans && !slices.ContainsFunc(t.Passed, e.SameKey) {
		e.Source = ""
	}
	return t.merge(e)
}

func (t *Types) merge(e Span) (added bool) {
	i := slices.IndexFunc(t.Passed, e.SameKey)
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
func All(ctx context.Context, bucket *kv.Bucket) (map[string]Types, error) {
	return kv.Under[Types](ctx, bucket, string(floors.Types))
}

// Current adds the running processes' routes to a tap's document, and returns the document.
func Current(ctx context.Context, bucket *kv.Bucket, tap string, now time.Time) (t Types, err error) {
	if _, _, err := bucket.Load(ctx, floors.Types.Key(tap), &t); err != nil || len(t.Passed) == 0 {
		return t, err
	}
	processes, err := roster.List(ctx, bucket, now)
	if err != nil {
		return t, err
	}
	return kv.Change(ctx, bucket, floors.Types.Key(tap), func(t *Types, found bool) bool { return found && t.LearnFrom(processes, tap) })
}

// RemoveSpans removes time ranges of skipped events from a tap's document, once they are refilled or dismissed.
func RemoveSpans(ctx context.Context, bucket *kv.Bucket, tap string, spans []Span) error {
	if len(spans) == 0 {
		return nil
	}
	_, err := kv.Change(ctx, bucket, floors.Types.Key(tap), func(t *Types, found bool) bool {
		t.Passed = slices.DeleteFunc(t.Passed, func(s Span) bool { return slices.ContainsFunc(spans, s.SameKey) })
		return found
	})
	return err
}

// Rename moves a tap's document to another name. It is idempotent.
func Rename(ctx context.Context, bucket *kv.Bucket, from, to string) error {
	var t Types
	if _, found, err := bucket.Load(ctx, floors.Types.Key(from), &t); err != nil || !found {
		return err
	}
	if err := bucket.Set(ctx, floors.Types.Key(to), t); err != nil {
		return err
	}
	return bucket.Delete(ctx, floors.Types.Key(from))
}
