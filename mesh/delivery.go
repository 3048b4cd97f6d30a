package mesh

import (
	"context"
	"database/sql/driver"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/sibling"
)

// A Delivery is one attempt to handle one event.
type Delivery[T any] struct {
	Event
	Data         T      // the payload, decoded
	Subscription string // the subscription that received the event
	Attempt      int    // starts at 1; interrupted runs do not count
	Redelivered  bool   // an earlier run may have done part of the work: check before repeating a side effect

	note     *string                 // receives the text given to Note
	inbox    *atomic.Pointer[string] // receives the name given to NotedIn
	seat     *gather.Seat            // nil unless the event is in a batch
	stopping <-chan struct{}
	payloads *Payloads // decoding rules of a typed handler; nil means plain encoding/json

	publishedAt time.Time
}

// Stopping returns a channel that is closed when the process starts to drain. A handler that is only waiting should
// then return [Postpone].
func (d Delivery[T]) Stopping() <-chan struct{} { return d.stopping }

// Note attaches text, such as another system's response, to a successful attempt in the event's delivery log. The log
// keeps up to 2 KiB; do not include secrets. A failed attempt logs its error instead. A second call replaces the text.
// A note costs one row in the outbox database.
func (d Delivery[T]) Note(text string) {
	if d.note != nil {
		*d.note = text
	}
}

// NotedIn is for package outbox: other modules cannot name its first argument's type.
func (d Delivery[T]) NotedIn(_ sibling.Key, inbox string) {
	if d.inbox != nil {
		d.inbox.Store(&inbox)
	}
}

// NotedBy is for package outbox: other modules cannot name its first argument's type.
func (d Delivery[T]) NotedBy(_ sibling.Key, tx driver.Tx, xid string) {
	if d.seat != nil {
		d.seat.Noted(tx, xid)
	}
}

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill.
func (d Delivery[T]) PublishedAt() time.Time { return d.publishedAt }

// A Handler processes an event. It returns nil on success, or an error to have the event retried; [Permanent] and
// [RetryAfter] change how. It may run more than once for the same event, in rare cases concurrently, so it must be
// idempotent on the event's idempotency key. Its context ends after the subscription's Timeout. It must not modify the
// payload or the headers, because a dead letter is built from them.
type Handler func(ctx context.Context, d Delivery[[]byte]) error

// adapt converts h to the engine's handler type. A typed handler decodes its payload with rules.
func (h Handler) adapt(rules Payloads) consume.Handler {
	var payloads *Payloads
	if !rules.isZero() {
		payloads = new(rules)
	}
	return func(ctx context.Context, c consume.Call) error {
		return h(ctx, Delivery[[]byte]{
			Event: *c.Event, Data: c.Event.Payload, Subscription: c.Subscription, Attempt: c.Attempt, Redelivered: c.Redelivered,
			note: c.Note, inbox: c.Inbox, stopping: c.Stopping, payloads: payloads, publishedAt: c.PublishedAt,
		})
	}
}

// Undecodable returns the error with which a handler reports that the payload does not decode into the type of into.
// The event is not retried.
func Undecodable(into any, err error) error { return invoke.Undecodable(into, err) }
