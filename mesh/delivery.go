package mesh

import (
	"context"
	"maps"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/travel"
)

// A Delivery is one attempt to handle one event. Most handlers read only Data. The fields of the embedded [Event], such
// as ID, AggregateID and Headers, are listed at [jetmesh/mesh/event.Event].
type Delivery[T any] struct {
	Event
	Data         T      // the payload, decoded
	Subscription string // the subscription that received the event
	Attempt      int    // starts at 1; interrupted runs do not count
	MaxAttempts  int    // the number of the last attempt: the limit in force, plus the runs that were postponed
	Redelivered  bool   // an earlier run may have done part of the work: check before repeating a side effect

	state attemptState
}

// attemptState connects a [Delivery] to the engine.
type attemptState struct {
	log         *zerolog.Logger
	note        *string      // receives the text given to Note
	seat        *gather.Seat // nil unless the event is in a batch
	stopping    <-chan struct{}
	held        sibling.HeldEvent // nil unless the engine made the delivery
	payloads    *Payloads         // further decoding rules of a typed handler, or nil
	undecodable error             // why Data is not valid, if the route has left that error to its handler
	publishedAt time.Time
	clock       interface{ Now() time.Time } // the mesh's
	outer       context.Context              // the context before any middleware; nil without middleware
}

func (d *Delivery[T]) engineState() *attemptState { return &d.state }

// Stopping returns a channel that is closed when the process starts to drain. A handler that is only waiting should
// then return [Postpone].
func (d Delivery[T]) Stopping() <-chan struct{} { return d.state.stopping }

// Note attaches text, such as another system's response, to a successful attempt in the event's delivery log. The log
// keeps up to 2 KiB; do not include secrets. A failed attempt logs its error instead. A second call replaces the text.
// A note costs one row in the outbox database.
func (d Delivery[T]) Note(text string) {
	if d.state.note != nil {
		*d.state.note = text
	}
}

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill, and for
// their retries. Any other retry has a time. That time is later than the first attempt's if the relay has sent the event
// again, as it does with FairBy, RetryFor and [Postpone].
func (d Delivery[T]) PublishedAt() time.Time { return d.state.publishedAt }

// A Handler processes an event. It returns nil on success, or an error to have the event retried; [Permanent] and
// [RetryAfter] change how. It may run more than once for the same event, in rare cases concurrently, so it must be
// idempotent on the event's idempotency key. Its context ends after the subscription's Timeout. It must not modify the
// payload, because a dead letter is built from it.
type Handler func(ctx context.Context, d Delivery[[]byte]) error

// adapt converts h to the engine's handler type. A typed handler decodes its payload with rules.
func (h Handler) adapt(rules Payloads) consume.Handler {
	var payloads *Payloads
	if !rules.isZero() {
		payloads = new(rules)
	}
	return func(ctx context.Context, c consume.Call) error {
		e := inItsZone(*c.Event)
		e.Headers = maps.Clone(e.Headers) // a split batch and a dead letter need the original
		if baggage := e.Headers[travel.Baggage]; baggage != "" {
			ctx = travel.With(ctx, travel.Baggage, baggage)
		}
		return h(ctx, Delivery[[]byte]{
			Event: e, Data: c.Event.Payload, Subscription: c.Subscription, Attempt: c.Attempt, MaxAttempts: c.MaxAttempts, Redelivered: c.Redelivered,
			state: attemptState{log: c.Log, note: c.Note, stopping: c.Stopping, held: c.Held, payloads: payloads, publishedAt: c.PublishedAt, clock: c.Clock},
		})
	}
}

// Undecodable returns the error with which a handler reports that the payload does not decode into the type of into.
// The event is not retried, unless err was made with [RetryAfter] or [Postpone].
func Undecodable(into any, err error) error { return invoke.Undecodable(into, err) }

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
const PublishedIDHeader = subscribers.IDHeader
