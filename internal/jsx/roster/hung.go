package roster

import "time"

const (
	// HungEvery is the time between the writes of a process that has hung handlers.
	HungEvery = 10 * time.Second
	// HungFor is how long such a write counts: a process that was killed because of it is soon no longer named.
	HungFor = 3 * HungEvery
)

// Hung describes a subscription's handlers that have ignored their Timeout and still run in a [Process].
type Hung struct {
	Subscription string    `json:"subscription"`
	Handlers     int       `json:"handlers"`
	Limit        int       `json:"limit,omitempty"` // the subscription's Limit.Concurrency, of which each holds a slot
	EventID      string    `json:"eventId"`         // of the oldest one
	Since        time.Time `json:"since"`           // when that started, by the process's clock
}
