package sibling

import (
	"context"
	"time"

	"github.com/rs/zerolog"
)

// Queued describes an event that the runner of webhook endpoints has read from a queue.
type Queued struct {
	Queue      string
	MaxRetries int
	Malformed  error  // why the message is no event
	Seq        uint64 // in the stream of queues
	Unrecorded bool   // a read a moment ago found no failure record, so none is needed now

	MayStart func() bool                              // asked last before the handler runs
	Stopping <-chan struct{}                          // closed when the runner takes no more events
	Persist  func(context.Context, func() error) bool // repeats a write until it succeeds; false: it gave up
	Log      zerolog.Logger
}

// A QueueResult tells the runner what to do with an event.
type QueueResult struct {
	Done      bool          // the event is to leave its queue
	Failed    bool          // the handler ran and failed
	Postponed bool          // the whole queue waits
	Delay     time.Duration // until the next look
}
