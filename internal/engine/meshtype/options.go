package meshtype

import "time"

// MaxPause bounds a pause, so that a forgotten pause ends by itself.
const MaxPause = 366 * 24 * time.Hour

// RefilterOptions of Registry.RefilterSubscription.
type RefilterOptions struct {
	Force bool // proceed even while a process consumes the subscription
	// KeepPlace starts added consumers at the subscription's current position: their earlier events are skipped, and no
	// event runs again.
	KeepPlace bool
}

// RemoveOptions of Registry.RemoveSubscription.
type RemoveOptions struct {
	Force  bool // proceed even while a process consumes the subscription; that process recreates the durable
	Forget bool // also delete the checkpoint, failure records and dead letters
}

// Ended says what Registry.EndSubscription has deleted.
type Ended struct {
	Records     int // number of failure records deleted
	DeadLetters int
}
