package sibling

import "context"

// A HeldEvent is the event of a running handler. A webhook handler may wait long for its endpoint, and so asks again
// just before its request.
type HeldEvent interface {
	// MaySend reports whether all that allowed the attempt still holds: the subscription is neither paused nor stopping,
	// and the event was not erased. It may make requests to NATS, and returns false if they fail. The handler must then
	// postpone the event.
	MaySend(context.Context) bool
	// SetWaiting says that the handler waits for its turn at the endpoint, or that this wait is over. Views do not show
	// the wait as a run.
	SetWaiting(bool)
}
