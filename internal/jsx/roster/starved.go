package roster

import "time"

// Starved describes a subscription whose Once handlers get no database connection in a [Process]. It is written and expires as [Hung] does.
type Starved struct {
	Subscription string    `json:"subscription"`
	Since        time.Time `json:"since"` // by the process's clock
}
