package meshtype

import "time"

// The states of an [Exhaustion].
const (
	ExhaustionDue       = "due"
	ExhaustionRan       = "ran"
	ExhaustionDealtWith = "dealt"
	ExhaustionGivenUp   = "givenUp"
)

// An Exhaustion is the part of a failure record that OnExhausted needs.
type Exhaustion struct {
	State      string    `json:"state,omitempty"`
	Generation int       `json:"generation,omitempty"` // the state holds only in this generation
	Code       string    `json:"code,omitempty"`       // of the handler's last error
	Message    string    `json:"message,omitempty"`
	Since      time.Time `json:"since,omitzero"`     // the function's first failure
	Failures   int       `json:"failures,omitempty"` // of the function
	Crashed    bool      `json:"crashed,omitempty"`  // the function's latest run never ended
	// MissingSince is set while the event comes only to processes that lack the function.
	MissingSince time.Time `json:"missingSince,omitzero"`

	Replay Replay `json:"replay,omitzero"`
}

// A Replay is an operator's latest replay of an event. It is zero if there was none.
type Replay struct {
	Generation int       `json:"generation"`
	At         time.Time `json:"at"`
}
