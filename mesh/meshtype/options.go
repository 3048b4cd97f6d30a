package meshtype

import "time"

// MaxPause bounds a pause, so that a forgotten pause ends by itself.
const MaxPause = 366 * 24 * time.Hour

// Settings are those of a mesh.Subscription that its durable keeps. A zero field leaves the setting as it is.
type Settings struct {
	AckWait time.Duration
	Ordered *bool
}

// RefilterOptions of mesh.Mesh.RefilterSubscription.
type RefilterOptions struct {
	Force bool // also while it is consumed
	// KeepPlace starts added consumers at the subscription's current position: their earlier events are skipped, and no event runs again.
	KeepPlace bool
}

// RemoveOptions of mesh.Mesh.RemoveSubscription.
type RemoveOptions struct {
	Force  bool // also while it is consumed; a process that runs it makes the durable again
	Forget bool // the checkpoint, failure records and dead letters too: whoever takes the name begins anew
}

// Ended says what mesh.Mesh.EndSubscription has deleted.
type Ended struct {
	Records     int // of failures
	DeadLetters int
}

// A Move gives consumers to another owner. With all consumers it is a rename, or a merge if the other subscription exists; with some
// of them it is a split.
type Move struct {
	From, To  string        // subscriptions
	Consumers []string      // default: all that From has
	Wait      time.Duration // for running handlers; default 2 min
}

// Moved is the result of a [Move].
type Moved struct {
	Consumers []string
	Unsettled int  // events that were delivered to the former owner and not settled; the new one gets them
	Already   bool // an earlier call had done it
}
