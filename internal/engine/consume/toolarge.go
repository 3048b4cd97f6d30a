package consume

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/cloudevent"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh/event"
)

// A delivery above a leaf node's max_payload would close its link. So a process behind the link limits the bytes of its
// pull requests, and the server then keeps such a message back, with all that follow it. The process has the server
// deliver the message to nobody, which lets it be acked, and handles a stand-in without the payload. The stand-in fails
// permanently like any other event: in order, with a record, a dead letter and an outcome.

// standIn returns the headers of a message whose payload stays on the hub. The content type marks it, because a dead
// letter and its replay keep that.
func standIn(head *jetstream.RawStreamMsg) nats.Header {
	header := maps.Clone(head.Header)
	header[cloudevent.HdrContentType] = []string{cloudevent.WithheldContentType}
	return header
}

// tooLarge returns the failure of a stand-in, or nil for any other event.
func (d *delivery) tooLarge() *invoke.Failure {
	if d.event.ContentType != cloudevent.WithheldContentType {
		return nil
	}
	f := invoke.Failed(event.CodeTooLarge, "the event does not fit the max_payload of leaf node %s, %d bytes: raise it to one and a half times the hub's, and replay the event",
		d.r.bus.Conn.ConnectedServerName(), d.r.bus.Conn.MaxPayload())
	f.Permanent = true
	return f
}

// takeTooLarge takes a stand-in for the durable's next message, which exceeds the link's limit. after is the sequence
// that the previous call returned.
func (r *runner) takeTooLarge(ctx, handlers context.Context, link natsconn.Link, pullSubject string, after uint64) (uint64, error) {
	r.bus.JS.BeCareful()
	before, err := r.registry.DurableInfo(ctx, r.durableName())
	if err != nil {
		return 0, err
	}
	// A hub serves a new request even if nobody listens to its inbox, because a leaf node's interest may be on its way.
	if err := r.bus.Conn.PublishRequest(pullSubject, r.bus.Conn.NewInbox(), []byte(`{"batch":1,"expires":1000000000}`)); err != nil {
		return 0, fmt.Errorf("mesh: pull from %s: %w", r.durableName(), err)
	}
	now := before
	for try := range 10 {
		if retry.Sleep(ctx, time.Duration(try)*10*time.Millisecond) != nil {
			return 0, context.Cause(ctx)
		}
		if now, err = r.registry.DurableInfo(ctx, r.durableName()); err != nil {
			return 0, err
		}
		if now.Delivered.Consumer != before.Delivered.Consumer {
			break
		}
	}
	if now.Delivered.Consumer == before.Delivered.Consumer { // usually another process has just taken the message
		return 0, fmt.Errorf("mesh: durable %s did not deliver a message above the leaf node's max_payload of %d: raise it", now.Name, link.Leaf)
	}
	// The server does not tell which message it delivered again, so the large unacked ones take turns.
	from, delivery := max(now.AckFloor.Stream, after)+1, 2
	if now.Delivered.Stream > before.Delivered.Stream {
		from, delivery = before.Delivered.Stream+1, 1
	}
	stream := r.bus.Names.EventsStream()
	head, err := r.bus.JS.FirstLarger(ctx, stream, registry.FiltersOf(now.Config), from, now.Delivered.Stream, link.Deliverable())
	if head == nil {
		return 0, err
	}
	msg := &nats.Msg{
		Subject: head.Subject, Header: standIn(head), Sub: new(nats.Subscription), // the client parses the reply subject only of a subscribed message
		Reply: fmt.Sprintf("$JS.ACK.%s.%s.%d.%d.%d.%d.%d", stream, now.Name, delivery, head.Sequence, now.Delivered.Consumer, head.Time.UnixNano(), now.NumPending),
	}
	// The server would repeat at once a delivery that nobody received.
	if err := (&pulledMsg{nc: r.bus.Conn, msg: msg}).NakWithDelay(now.Config.AckWait); err != nil {
		return 0, fmt.Errorf("mesh: hold message %d: %w", head.Sequence, err)
	}
	r.take(handlers, msg)
	return head.Sequence, nil
}
