package relay

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/jsx/natsconn"
)

// messageLimit returns the limit on this relay's messages. Behind a leaf node they must fit the hub, and the relay must be
// able to read them back.
func (r *Relay) messageLimit(ctx context.Context) int {
	js := natsconn.Of(r.m.JetStream())
	return min(js.MaxPayload(ctx), r.maxReadable(ctx))
}

// maxReadable returns the size of the largest message of the events stream that the relay can safely read. It is
// unlimited unless the relay's user cannot look at sizes first.
func (r *Relay) maxReadable(ctx context.Context) int {
	js := natsconn.Of(r.m.JetStream())
	if l := js.Link(ctx); l.Narrow() && !js.MayScan(ctx, r.m.Names.EventsStream()) {
		return l.Readable()
	}
	return math.MaxInt32
}

// unpublishable returns why an event can never be published under a limit, or nil.
func (r *Relay) unpublishable(ctx context.Context, it *item, maxPayload int) (why, err error) {
	if why := it.event.CheckWire(maxPayload); why != nil {
		if maxPayload < int(r.m.Conn().MaxPayload()) && it.event.NeededMaxPayload() > maxPayload {
			why = fmt.Errorf("%w; the leaf node's link to the hub sets this limit, see `jetmesh doctor`", why)
		}
		return why, nil
	}
	if len(it.event.Payload) < 32<<10 { // spares small events the sum of their headers
		return nil, nil
	}
	err = natsconn.Of(r.m.JetStream()).CheckSend(ctx, min(it.event.NeededMaxPayload(), maxPayload))
	if errors.Is(err, nats.ErrMaxPayload) {
		return err, nil
	}
	return nil, err
}
