package mesh

import (
	"context"
	"time"
)

// A Delivery is one attempt to handle one event. Most handlers read only Data. It also has the fields of its [Event], such
// as ID, AggregateID and Headers.
type Delivery[T any] struct {
	Event
	Data         T      // the payload, decoded
	Subscription string // the subscription that received the event
	Attempt      int    // starts at 1; interrupted runs do not count
	MaxAttempts  int    // the number of the last attempt: the limit in force, plus the runs that were postponed
	Redelivered  bool   // an earlier run may have done part of the work: check before repeating a side effect

	Call Call `json:"-"` // a handler leaves it alone; nil in a Delivery that a test has made
}

// A Call is the engine's side of a [Delivery].
type Call interface {
	Stopping() <-chan struct{}
	Note(text string)
	PublishedAt() time.Time
	// Payloads returns the subscription's rules for decoding, or nil.
	Payloads() *Payloads
	// Undecodable gets the error of decoding. It returns nil if the handler is to run anyway.
	Undecodable(error) error
	// Join adds member to the event's batch, and returns the event's result. One call of the batch runs handle.
	Join(ctx context.Context, member any, handle func(ctx context.Context, members []any) error) error
	// Fail is [BatchDelivery.Fail].
	Fail(error)
}

// Stopping returns a channel that is closed when the process starts to drain. A handler that is only waiting should
// then return [Postpone].
func (d Delivery[T]) Stopping() <-chan struct{} {
	if d.Call == nil {
		return nil
	}
	return d.Call.Stopping()
}

// Note attaches text, such as another system's response, to a successful attempt in the event's delivery log. The log
// keeps up to 2 KiB; do not include secrets. A failed attempt logs its error instead. A second call replaces the text.
// A note costs one row in the outbox database.
func (d Delivery[T]) Note(text string) {
	if d.Call != nil {
		d.Call.Note(text)
	}
}

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill, and for
// their retries. Any other retry has a time. That time is later than the first attempt's if the relay has sent the event
// again, as it does with FairBy, RetryFor and [Postpone].
func (d Delivery[T]) PublishedAt() time.Time {
	if d.Call == nil {
		return time.Time{}
	}
	return d.Call.PublishedAt()
}

// A Handler processes an event. It returns nil on success, or an error to have the event retried; [Permanent] and
// [RetryAfter] change how. It may run more than once for the same event, in rare cases concurrently, so it must be
// idempotent on the event's idempotency key. Its context ends after the subscription's Timeout. It must not modify the
// payload, because a dead letter is built from it.
type Handler func(ctx context.Context, d Delivery[[]byte]) error

// PublishedID returns the id of the published event of which this delivery is a copy. All subscribers see the same
// PublishedID, but each has its own ID. An operator's edit of a copy keeps it too. For a written event it returns ID.
func (d Delivery[T]) PublishedID() string {
	if id := d.Headers[PublishedIDHeader]; id != "" {
		return id
	}
	return d.ID
}

// PublishedIDHeader, jetmesh-event-id, is the header in which a subscriber's copy of a published event carries the
// event's own id.
const PublishedIDHeader = "jetmesh-event-id"
