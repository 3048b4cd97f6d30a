package mesh

import (
	"errors"
	"time"

	"jetmesh/internal/message/bounds"
)

// Debounce merges a burst of events into one. The event waits like a scheduled one. Meanwhile each event with the same
// key, consumer and type replaces its content and its time. Once it has left, the next write makes a new event.
//
// A later event of its aggregate ends the wait, if an ordered subscriber gets both.
//
// A debounced event cannot have an ID, an IdempotencyKey or a NotBefore.
type Debounce struct {
	// Quiet is how long the event waits after the latest write: 1 ms to 1000 h.
	Quiet time.Duration
	// AtMost is how long it waits after the first write, however many follow; default 10 times Quiet.
	AtMost time.Duration
	// Key says which events of one tenant replace each other; by default, those with the same aggregate.
	Key string
}

func (e *Event) checkDebounce() error {
	d := e.Debounce
	if d == (Debounce{}) {
		return nil
	}
	var errs []error
	if d.Quiet < time.Millisecond || d.Quiet > bounds.MaxWait {
		errs = append(errs, fieldErrorf("debounce.quiet", "must be between 1ms and 1000h, not %s", d.Quiet))
	}
	if d.AtMost != 0 && (d.AtMost < d.Quiet || d.AtMost > 10*bounds.MaxWait) {
		errs = append(errs, fieldErrorf("debounce.atMost", "must be between Quiet and 10000h, not %s", d.AtMost))
	}
	if d.Key != "" {
		errs = append(errs, checkText("debounce.key", d.Key, bounds.MaxAggregate))
	}
	if e.ID != "" || e.IdempotencyKey != "" || !e.NotBefore.IsZero() {
		errs = append(errs, fieldErrorf("debounce", "excludes an ID, an IdempotencyKey and a NotBefore: leave them out"))
	}
	return errors.Join(errs...)
}
