package subscribers

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A Subscriber is a consumer and the published event types that it subscribes to. It is stored in NATS, so its JSON
// must stay compatible.
type Subscriber struct {
	Consumer string `json:"consumer"`
	// Run counts the rebuilds. It is part of the ids and keys of the consumer's copies.
	Run    int              `json:"run,omitempty"`
	Topics map[string]Topic `json:"topics"` // the subscribed topics, by event type
	Marks  Marks            `json:"marks,omitzero"`

	// Survey and Reset are an operator's requests to the relays and the subscriber's processes. Merge does not change
	// them.
	Survey Survey `json:"survey,omitzero"`
	Reset  Reset  `json:"reset,omitzero"`
	// CopyRequests are such requests too, by the id of their outbox.
	CopyRequests map[string]CopyRequest `json:"copyRequests,omitempty"`
}

// A Topic is a consumer's subscription to one event type. Its times have the precision of Postgres, a microsecond.
type Topic struct {
	// Start selects the events that entered the log at or after this time. Zero means the oldest event.
	Start time.Time `json:"start,omitzero"`
	// Removed means that an operator has unsubscribed the consumer, and keeps a handler from subscribing again.
	Removed bool `json:"removed,omitempty"`
	// ChangedAt is the time of an operator's latest change, and zero if only handlers have registered the type. When it
	// advances, relays move the subscriber's position in the log to Start, but back only if Start is earlier than before.
	ChangedAt time.Time `json:"changedAt,omitzero"`
	// InOrder makes a relay withhold the history since Start, if it would follow newer events of the same aggregates.
	InOrder bool `json:"inOrder,omitempty"`
}

// Merge combines other into s, and reports whether s changed. The higher rebuild count wins. For each type the later
// change by an operator wins, and otherwise the earlier start.
func (s *Subscriber) Merge(other Subscriber) (changed bool) {
	s.Consumer = other.Consumer
	changed = s.Marks.Merge(other.Marks)
	if other.Run > s.Run {
		s.Run = other.Run
		changed = true
	}
	for eventType, theirs := range other.Topics {
		if ours, known := s.Topics[eventType]; !known || theirs.overrides(ours) {
			s.Set(eventType, theirs)
			changed = true
		}
	}
	return changed
}

func (t Topic) overrides(other Topic) bool {
	if order := cmp.Or(t.ChangedAt.Compare(other.ChangedAt), other.Start.Compare(t.Start)); order != 0 {
		return order > 0
	}
	return t.Removed && !other.Removed
}

// Set replaces the subscription to one type.
func (s *Subscriber) Set(eventType string, t Topic) {
	if s.Topics == nil {
		s.Topics = map[string]Topic{}
	}
	t.Start = t.Start.Truncate(time.Microsecond).UTC()
	t.ChangedAt = t.ChangedAt.Truncate(time.Microsecond).UTC()
	s.Topics[eventType] = t
}

// Change is like Set, but records an operator's change, which wins over the current entry in a merge. To ensure that,
// it advances ChangedAt even if now is earlier than the current entry's ChangedAt.
func (s *Subscriber) Change(eventType string, t Topic, now time.Time) {
	t.ChangedAt = now
	if next := s.Topics[eventType].ChangedAt.Add(time.Microsecond); now.Before(next) {
		t.ChangedAt = next
	}
	s.Set(eventType, t)
}

// Active returns the sorted event types that the consumer subscribes to.
func (s Subscriber) Active() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Topics)), func(eventType string) bool { return s.Topics[eventType].Removed })
}
