package mesh

import (
	"context"
	"time"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/invoke"
)

// A Delivery is one attempt to handle one event.
type Delivery[T any] struct {
	Event
	Data         T      // the payload, decoded
	Subscription string // the subscription it was delivered to
	Attempt      int    // 1 for the first; runs that were cut off do not count
	Redelivered  bool   // an earlier run may have happened in part: look before you repeat an effect

	note     *string // of the attempt
	stopping <-chan struct{}
	payloads *Payloads // by which a typed handler decodes; nil: as encoding/json does

	publishedAt time.Time
}

// Stopping is closed when the process takes no more events and waits for its handlers: a
// handler that is merely waiting should then return [Postpone].
func (d Delivery[T]) Stopping() <-chan struct{} { return d.stopping }

// Note adds a text to a successful attempt in the event's delivery log, such as another system's
// response: up to 2 KiB, without secrets. Of a failed attempt the log has the error. A later note
// takes the place of an earlier one. It costs a row in the outbox.
func (d Delivery[T]) Note(text string) {
	if d.note != nil {
		*d.note = text
	}
}

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill.
func (d Delivery[T]) PublishedAt() time.Time { return d.publishedAt }

// A Handler is told of an event. It returns nil for success, an error to be called again later, or an error wrapped
// by [Permanent] or [RetryAfter]. It may run more than once for the same event, also at the same time in rare cases,
// and must be idempotent by the event's idempotency key. Its context ends at the subscription's Timeout. Payload and
// headers are not the handler's to change: a dead letter is made of them.
type Handler func(ctx context.Context, d Delivery[[]byte]) error

// adapt returns the handler as the engine calls it. If it is typed, it decodes by the given rules.
func (h Handler) adapt(rules Payloads) consume.Handler {
	var payloads *Payloads
	if !rules.isZero() {
		payloads = new(rules)
	}
	return func(ctx context.Context, c consume.Call) error {
		return h(ctx, Delivery[[]byte]{
			Event: *c.Event, Data: c.Event.Payload, Subscription: c.Subscription, Attempt: c.Attempt, Redelivered: c.Redelivered,
			note: c.Note, stopping: c.Stopping, payloads: payloads, publishedAt: c.PublishedAt,
		})
	}
}

// Undecodable is a handler's error about a payload that does not decode into the handler's type. It is not retried.
func Undecodable(into any, err error) error { return invoke.Undecodable(into, err) }
