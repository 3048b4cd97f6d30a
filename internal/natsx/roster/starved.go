package roster

import "time"

// Starved describes a subscription whose transactional handlers cannot get a database connection in a [Process]. It is reported
// and expires in the same way as [Hung].
type Starved struct {
	Subscription string    `json:"subscription"`
	Since        time.Time `json:"since"`            // when the wait began, by the process's clock
	Outage       string    `json:"outage,omitempty"` // why Postgres is out of reach; "" if the pool is only busy
}
