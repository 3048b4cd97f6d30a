package roster

import "time"

// Load describes a subscription's recent work in a [Process].
type Load struct {
	Slots     int           `json:"slots"`               // handlers that can run at once
	Ordered   bool          `json:"ordered,omitempty"`   // so only one process has its slots at a time
	Busy      float64       `json:"busy,omitempty"`      // running handlers, on average over ten seconds
	Runs      int           `json:"runs,omitempty"`      // that have ended within the last minute
	RunTime   time.Duration `json:"runTime,omitempty"`   // their mean
	PerMinute int           `json:"perMinute,omitempty"` // events handled

	// WorkedAt is when a handler last succeeded or postponed its event, or else when the subscription began to run.
	WorkedAt time.Time `json:"workedAt,omitzero"`
}

// IsHigh reports whether at least half of the slots are busy. The process then reports more often.
func (l *Load) IsHigh() bool { return l != nil && l.Slots > 0 && l.Busy >= float64(l.Slots)/2 }

// Postponed counts the events that an ordered subscription's handlers have postponed, in all outboxes. They wait in the
// process.
type Postponed struct {
	Events    int `json:"events"`
	Followers int `json:"followers,omitempty"` // later events of their aggregates
	Failed    int `json:"failed,omitempty"`    // those of Events that had failed before.
}

// PostponedInOrder returns the postponed events by subscription. After a takeover, the latest report counts.
func PostponedInOrder(processes []Process, now time.Time) map[string]Postponed {
	all, seenAt := map[string]Postponed{}, map[string]time.Time{}
	for i := range processes {
		p := &processes[i]
		for _, sub := range p.Subscriptions {
			if sub.Postponed != nil && now.Sub(p.SeenAt) <= GoneAfter && p.SeenAt.After(seenAt[sub.Name]) {
				all[sub.Name] = *sub.Postponed
				seenAt[sub.Name] = p.SeenAt
			}
		}
	}
	return all
}
