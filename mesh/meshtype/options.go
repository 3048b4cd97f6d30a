package meshtype

import "time"

// MaxPause bounds a pause, so that a forgotten pause ends by itself.
const MaxPause = 366 * 24 * time.Hour

// Settings are the fields of a mesh.Subscription that are stored in its durable. A zero field leaves the setting
// unchanged.
type Settings struct {
	AckWait time.Duration
	Ordered *bool
}

// RefilterOptions of mesh.Mesh.RefilterSubscription.
type RefilterOptions struct {
	Force bool // proceed even while a process consumes the subscription
	// KeepPlace starts added consumers at the subscription's current position: their earlier events are skipped, and no
	// event runs again.
	KeepPlace bool
}

// RemoveOptions of mesh.Mesh.RemoveSubscription.
type RemoveOptions struct {
	Force  bool // proceed even while a process consumes the subscription; that process recreates the durable
	Forget bool // also delete the checkpoint, failure records and dead letters
}

// Ended says what mesh.Mesh.EndSubscription has deleted.
type Ended struct {
	Records     int // number of failure records deleted
	DeadLetters int
}

// A Move gives consumers to another owner. With all consumers it is a rename, or a merge if the other subscription
// exists; with some of them it is a split. If From and To are equal, the subscription moves to another database.
type Move struct {
	From, To  string        // subscription names
	Consumers []string      // default: all consumers of From
	Wait      time.Duration // how long to wait for running handlers; default 2 min
}

// Moved is the result of a [Move].
type Moved struct {
	Consumers []string
	Unsettled int  // events delivered to the former owner but not settled; the new owner gets them
	Already   bool // an earlier call had completed the move
}
