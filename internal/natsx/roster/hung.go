package roster

import "time"

const (
	// HungReportInterval is how often a process with hung handlers rewrites its record.
	HungReportInterval = 10 * time.Second
	// HungReportTTL is how long a report of hung handlers stays valid. It is short, so that the report disappears soon
	// after the process is killed.
	HungReportTTL = 3 * HungReportInterval
)

// Hung describes a subscription's handlers that have ignored their Timeout and still run in a [Process].
type Hung struct {
	Subscription string    `json:"subscription"`
	Handlers     int       `json:"handlers"`
	Limit        int       `json:"limit,omitempty"` // the subscription's Limit.Concurrency; each hung handler holds a slot
	EventID      string    `json:"eventId"`         // the event of the oldest hung handler
	Since        time.Time `json:"since"`           // when that handler started, by the process's clock
}
