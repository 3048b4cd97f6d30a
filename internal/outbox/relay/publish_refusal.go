package relay

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/mesh"
)

// isMessageError reports whether the server rejected a publish because of the message itself. Other errors, such as a
// broken connection, a full or leaderless stream, or an account limit, are temporary. Unknown errors count as
// temporary.
func isMessageError(err error) bool {
	switch {
	case errors.Is(err, nats.ErrMaxPayload), errors.Is(err, nats.ErrBadSubject), errors.Is(err, nats.ErrBadHeaderMsg):
		return true
	}
	var api *jetstream.APIError
	return errors.As(err, &api) && (api.ErrorCode == 10054 || api.ErrorCode == 10097) // message or header too large
}

// messageLimit returns the size of the largest message that this relay may publish. Behind a leaf node, a message must
// also fit the hub's limit, and the relay must be able to read it back.
func (r *Relay) messageLimit(ctx context.Context) int {
	js := natsconn.Of(r.m.JetStream())
	return min(js.MaxPayload(ctx), r.maxReadable(ctx))
}

// maxReadable returns the size of the largest message of the events stream that the relay can safely read. Reading a
// message that is too large for a leaf node's link closes the link. The limit applies only behind such a link, and only
// if the relay's NATS user lacks the permission to check a message's size before reading it.
func (r *Relay) maxReadable(ctx context.Context) int {
	js := natsconn.Of(r.m.JetStream())
	if l := js.Link(ctx); l.Narrow() && !js.MayScan(ctx, r.m.Names.EventsStream()) {
		return l.Readable()
	}
	return math.MaxInt32
}

// unpublishable returns why an event can never be published under a limit, or nil.
func (r *Relay) unpublishable(ctx context.Context, it *item, maxPayload int) (why, err error) {
	// A tap's copy takes a little of the room that its original has reserved.
	if why := taps.Original(&it.event).CheckWire(maxPayload); why != nil {
		if maxPayload < int(r.m.Conn().MaxPayload()) && it.event.NeededMaxPayload() > maxPayload {
			why = fmt.Errorf("%w; the leaf node's link to the hub sets this limit, see `jetmesh doctor`", why)
		}
		return why, nil
	}
	if len(it.event.Payload) < 32<<10 { // skip the cost of adding up header sizes for a small event
		return nil, nil
	}
	err = natsconn.Of(r.m.JetStream()).CheckSend(ctx, min(it.event.NeededMaxPayload(), maxPayload))
	if errors.Is(err, nats.ErrMaxPayload) {
		return err, nil
	}
	return nil, err
}

// park marks a row that can never be published as failed, so that it blocks no other row. As with an operator's
// decision, the failure record is written before the row.
func (p *publisher) park(ctx context.Context, it *item, why error) error {
	p.s.log.Error().Err(why).Str("event_id", it.event.ID).Str("consumer", it.event.Consumer).Str("type", it.event.Type).
		Msg("event can never be sent, parked as failed")
	parked, err := p.s.host.Park(ctx, it.event.ID, why)
	if err != nil {
		return fmt.Errorf("park event %s: %w", it.event.ID, err)
	}
	if parked {
		p.s.stats.parked.Add(1)
	}
	return nil
}

// denied ends the session when NATS denies one of the relay's asynchronous operations: publishing, or pulling or acking
// outcomes. The rows stay unchanged, and a relay with the right permissions can take over.
func (p *publisher) denied(e *mesh.PermissionError, end chan<- error) bool {
	names := p.s.m.Names
	switch {
	case e.Inbox:
	case p.failSubject(e.Subject):
	case slices.ContainsFunc(p.s.sourceIDs(), func(source string) bool {
		durable := names.OutcomesStream() + "." + names.OutcomesDurable(source)
		return natsrights.Plain(e.Subject) == "$JS.API.CONSUMER.MSG.NEXT."+durable || strings.HasPrefix(natsrights.Plain(e.Subject), "$JS.ACK."+durable+".")
	}):
	default:
		return false
	}
	select {
	case end <- fmt.Errorf("outbox: %w", e):
	default: // the session is already ending
	}
	return true
}

// failSubject drops the outstanding publishes to a denied subject and counts them as errors, because no ack will come.
// It also drops each batch that contains such a message: the batch is not stored, and the server may never reply.
func (p *publisher) failSubject(subject string) (found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for msg := range p.byMsg {
		if msg.Subject == subject {
			p.take(msg)
			p.s.stats.publishErrors.Add(1)
			found = true
		}
	}
	for last, batch := range p.batches {
		if slices.ContainsFunc(batch, func(o outgoingMsg) bool { return o.msg.Subject == subject }) {
			p.takeBatch(last)
			p.s.stats.publishErrors.Add(int64(len(batch)))
			found = true
		}
	}
	return found
}
