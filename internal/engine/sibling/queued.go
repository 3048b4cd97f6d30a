package sibling

import (
	"context"
	"time"

	"github.com/rs/zerolog"
)

// Queued describes an event that hookqueue's runner has read from a webhook endpoint's queue.
type Queued struct {
	Queue      string
	MaxRetries int
	Malformed  error  // why the message could not be parsed as an event
	Seq        uint64 // sequence in the stream of queues
	Unrecorded bool   // a recent lookup found no failure record, so skip the lookup
	Ordered    bool   // the queue must end on each aggregate's newest event

	MayStart func() bool     // checked just before the handler runs
	Stopping <-chan struct{} // closed when the runner stops taking events, or replaces the handler
	Held     HeldEvent
	Persist  func(context.Context, func() error) bool // retries a write until it succeeds; false if it gave up
	Log      zerolog.Logger
}

// A QueueResult tells the runner what to do with an event.
type QueueResult struct {
	Done      bool          // remove the event from its queue
	Failed    bool          // the handler ran and failed
	Postponed bool          // the whole queue must wait
	Delay     time.Duration // wait this long before trying the event again
}
