package roster

import "time"

// BusyAfter is how long a handler may run before its process reports it. The report must arrive before anybody takes the
// run for a stall.
const BusyAfter = 45 * time.Second

// Busy describes a subscription's handlers that have run for [BusyAfter] in a [Process], within their Timeout. It is
// reported and expires in the same way as [Hung].
type Busy struct {
	Subscription string    `json:"subscription"`
	Full         bool      `json:"full,omitempty"`       // all of the process's slots are taken, or all that a slow tenant may have
	Hanging      int       `json:"hanging,omitempty"`    // the calls that have also taken ten times the process's mean
	EventID      string    `json:"eventId"`              // the event of the oldest handler; "" if the long runs have just ended
	Since        time.Time `json:"since"`                // when that handler started, by the process's clock
	AwaitsNote   bool      `json:"awaitsNote,omitempty"` // that handler has not been called, because it waits for its inbox note
}
