package roster

import "time"

// Load describes a subscription's recent work in a [Process].
type Load struct {
	Slots     int           `json:"slots"`               // handlers that can run at once
	Busy      float64       `json:"busy,omitempty"`      // running handlers, on average over ten seconds
	Runs      int           `json:"runs,omitempty"`      // that have ended within the last minute
	RunTime   time.Duration `json:"runTime,omitempty"`   // their mean
	PerMinute int           `json:"perMinute,omitempty"` // events handled

	// WorkedAt is when a handler last succeeded or postponed its event, or else when the subscription began to run.
	WorkedAt time.Time `json:"workedAt,omitzero"`
}

// IsHigh reports whether at least half of the slots are busy. The process then reports more often.
func (l *Load) IsHigh() bool { return l != nil && l.Slots > 0 && l.Busy >= float64(l.Slots)/2 }
