package subscribers

import (
	"context"
	"maps"
	"slices"
	"time"
)

// Marks holds a subscriber's state other than its topics. Each value only ever increases, so Marks can be merged in any
// order. Release 0.3 drops the marks when it changes a subscriber, and the relays then write them back. Marks are
// stored in NATS, so their JSON must stay compatible.
type Marks struct {
	// Paused is the latest run that began by pausing the subscription, and PausedAt is the time of that pause. Resumed
	// is the latest run for which an operator has resumed the subscription.
	Paused   int       `json:"paused,omitempty"`
	PausedAt time.Time `json:"pausedAt,omitzero"`
	Resumed  int       `json:"resumed,omitempty"`
	// Emptied is the latest run for which the subscriber's own code has emptied its read model. Lost is the latest run
	// for which the subscriber's database has lost that transaction, for example in a failover.
	Emptied int `json:"emptied,omitempty"`
	Lost    int `json:"lost,omitempty"`
	// EditedAt is when an operator last edited one of the subscriber's copies.
	EditedAt time.Time `json:"editedAt,omitzero"`
	// Keep holds the retentions that the subscriber's code declares, by event type. Do not modify the map: replace it
	// with a changed copy.
	Keep map[string]Keep `json:"keep,omitempty"`
}

// A Keep is a retention that a subscriber's code declares for one event type. In a merge, the later declaration wins.
type Keep struct {
	For time.Duration `json:"for"` // 0 if the code no longer declares a retention
	At  time.Time     `json:"at"`
}

// Merge combines other into m, and reports whether m changed.
func (m *Marks) Merge(other Marks) (changed bool) {
	for ours, theirs := range map[*int]int{&m.Paused: other.Paused, &m.Resumed: other.Resumed, &m.Emptied: other.Emptied, &m.Lost: other.Lost} {
		if theirs > *ours {
			*ours = theirs
			changed = true
		}
	}
	for ours, theirs := range map[*time.Time]time.Time{&m.PausedAt: other.PausedAt, &m.EditedAt: other.EditedAt} {
		if theirs.After(*ours) {
			*ours = theirs
			changed = true
		}
	}
	for eventType, theirs := range other.Keep {
		if ours := m.Keep[eventType]; theirs.At.After(ours.At) || theirs.At.Equal(ours.At) && theirs.For > ours.For {
			keep := map[string]Keep{}
			maps.Copy(keep, m.Keep)
			keep[eventType] = theirs
			m.Keep = keep
			changed = true
		}
	}
	return changed
}

// Declare sets the retention that the subscriber's code wants for a type, and reports whether that has changed.
func (m *Marks) Declare(eventType string, retention time.Duration, now time.Time) bool {
	before := m.Keep[eventType]
	if !now.After(before.At) {
		now = before.At.Add(time.Microsecond)
	}
	return before.For != retention && m.Merge(Marks{Keep: map[string]Keep{eventType: {retention, now.UTC()}}})
}

// AwaitsEmptying reports whether a rebuild is waiting for an operator to empty the read model and resume the
// subscription. Until then, no outbox copies events for the subscriber.
func (s Subscriber) AwaitsEmptying() bool {
	return s.Run > 0 && s.Marks.Paused == s.Run && s.Marks.Resumed < s.Run
}

// AwaitingEmptying returns the subscribers among the given consumers for which [Subscriber.AwaitsEmptying] is true. It
// ignores corrupt registrations.
func (s Store) AwaitingEmptying(ctx context.Context, consumers ...string) (waiting []Subscriber, err error) {
	list, err := s.Get(ctx, consumers...)
	_, err = SplitUnreadable(err)
	return slices.DeleteFunc(list, func(sub Subscriber) bool { return !sub.AwaitsEmptying() }), err
}

// Mark merges marks into a consumer's document.
func (s Store) Mark(ctx context.Context, consumer string, marks Marks) error {
	_, err := s.Update(ctx, []string{consumer}, func(sub *Subscriber) bool { return sub.Marks.Merge(marks) })
	return err
}
