package consume

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// A Handler is a [mesh.Handler] as the engine calls it.
type Handler func(context.Context, *Call) error

// A Call is one attempt to handle an event. It implements [mesh.Call].
type Call struct {
	Event        *mesh.Event
	Subscription string
	Attempt      int
	MaxAttempts  int
	Redelivered  bool

	log         *zerolog.Logger // of the subscription
	note        *string         // receives the text given to Note
	stopping    <-chan struct{}
	held        HeldEvent
	publishedAt time.Time // zero for a replay or a refill
	clock       *bus.Bus

	decoding    *Decoding
	undecodable error

	outer  context.Context // the context before any middleware; nil without middleware
	ctx    context.Context // the event's own, in a batch
	member any
	seat   *gather.Seat
}

// Decoding has the rules by which a typed handler reads payloads.
type Decoding struct {
	Payloads mesh.Payloads
	// Lenient makes the handler run even if the payload does not decode. Before it uses Data, the handler must return
	// [Call.DecodeError], if there is one.
	Lenient bool
}

// Adapt converts h to the engine's type.
func Adapt(h mesh.Handler, rules Decoding) Handler {
	return func(ctx context.Context, c *Call) error {
		c.decoding = &rules
		e := inItsZone(*c.Event)
		e.Headers = maps.Clone(e.Headers) // a split batch and a dead letter need the original
		if baggage := e.Headers[lineage.Baggage]; baggage != "" {
			ctx = mesh.WithHeader(ctx, lineage.Baggage, baggage)
		}
		return h(ctx, mesh.Delivery[[]byte]{
			Event: e, Data: c.Event.Payload, Subscription: c.Subscription, Attempt: c.Attempt, MaxAttempts: c.MaxAttempts, Redelivered: c.Redelivered, Call: c,
		})
	}
}

// CallOf returns the engine's side of a delivery. For one that a test has made, it returns an empty call.
func CallOf(c mesh.Call) *Call {
	if call, ok := c.(*Call); ok {
		return call
	}
	return new(Call)
}

// Stopping is [mesh.Delivery.Stopping].
func (c *Call) Stopping() <-chan struct{} { return c.stopping }

// PublishedAt is [mesh.Delivery.PublishedAt].
func (c *Call) PublishedAt() time.Time { return c.publishedAt }

// Note is [mesh.Delivery.Note].
func (c *Call) Note(text string) {
	if c.note != nil {
		*c.note = text
	}
}

// Now returns the time by the mesh's clock.
func (c *Call) Now() time.Time {
	if c.clock == nil {
		return time.Now()
	}
	return c.clock.Now()
}

// MaySend asks the call's [HeldEvent].
func (c *Call) MaySend(ctx context.Context) bool { return c.held == nil || c.held.MaySend(ctx) }

// SetWaiting tells the call's [HeldEvent].
func (c *Call) SetWaiting(waiting bool) {
	if c.held != nil {
		c.held.SetWaiting(waiting)
	}
}

// Payloads implements [mesh.Call].
func (c *Call) Payloads() *mesh.Payloads { return &c.decoding.Payloads }

// Undecodable implements [mesh.Call].
func (c *Call) Undecodable(err error) error {
	c.undecodable = err
	if c.decoding.Lenient {
		return nil
	}
	return err
}

// DecodeError says why the Data of a lenient handler is not valid.
func (c *Call) DecodeError() error { return c.undecodable }

// BeforeMiddleware keeps a context that no middleware has changed. A batch borrows the context of one event, and must not
// get what a middleware has added for that event.
func (c *Call) BeforeMiddleware(ctx context.Context) { c.outer = ctx }

// Join implements [mesh.Call].
func (c *Call) Join(ctx context.Context, member any, handle func(context.Context, []any) error) error {
	c.ctx = ctx
	c.member = member
	return gather.Call(cmp.Or(c.outer, ctx), c, func(ctx context.Context, seats []*gather.Seat) error {
		members, contexts := make([]any, len(seats)), make([]context.Context, len(seats))
		for i, seat := range seats {
			call := seat.Value.(*Call)
			call.seat = seat
			members[i] = call.member
			contexts[i] = call.ctx
		}
		return handle(lineage.HandlingBatch(ctx, contexts), members)
	})
}

// Seat returns the event's place in its batch, or nil.
func (c *Call) Seat() *gather.Seat { return c.seat }

// Fail is [mesh.BatchDelivery.Fail].
func (c *Call) Fail(err error) {
	if earlier := c.seat.Failure(); err == nil && earlier != nil && advice.BatchFailNil.IsNew(c.ctx, c.Subscription) {
		advice.BatchFailNil.Warn(c.log).Str("event_id", c.Event.ID).AnErr("removed", earlier).
			Msg("Fail(nil) has removed a failure, so the event counts as handled: call Fail only with an error")
	}
	if err != nil && c.seat.HasResult() {
		c.log.Error().Str("event_id", c.Event.ID).Err(err).Msg("Fail came after the batch's handler had returned, and does not count: wait for your goroutines")
	}
	c.seat.Fail(err)
}
