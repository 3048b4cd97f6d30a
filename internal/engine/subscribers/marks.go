package subscribers

import (
	"context"
	"maps"
	"slices"
	"time"
)

// Marks are what a subscriber remembers beside its types. Each only rises, so they merge in any order. Release 0.3
// drops them when it changes the subscriber, and the relays write them back. They are stored; keep their JSON.
type Marks struct {
	// Paused is the latest run that began with a pause, at PausedAt. Resumed is the latest one that an operator has let go.
	Paused   int       `json:"paused,omitempty"`
	PausedAt time.Time `json:"pausedAt,omitzero"`
	Resumed  int       `json:"resumed,omitempty"`
	// Emptied is the latest run for which the subscriber's own code has emptied its read model. Lost is the latest one
	// whose emptying its database has lost, as in a failover.
	Emptied int `json:"emptied,omitempty"`
	Lost    int `json:"lost,omitempty"`
	// EditedAt is when an operator last edited one of the subscriber's copies.
	EditedAt time.Time `json:"editedAt,omitzero"`
	// Keep has the retentions that the subscriber's code declares, by type. Replace the map to change it.
	Keep map[string]Keep `json:"keep,omitempty"`
}

// A Keep is a declared retention. The one that was declared last wins.
type Keep struct {
	For time.Duration `json:"for"` // 0 once the code declares none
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

// AwaitsEmptying reports whether a rebuild waits for an operator to empty the read model and to resume the subscription.
// No outbox copies for the subscriber meanwhile.
func (s Subscriber) AwaitsEmptying() bool {
	return s.Run > 0 && s.Marks.Paused == s.Run && s.Marks.Resumed < s.Run
}

// AwaitingEmptying returns those of the consumers for which [Subscriber.AwaitsEmptying] holds.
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
