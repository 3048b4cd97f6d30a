package registry

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

// A delivery above a leaf node's max_payload would close its link. So a process behind the link limits the bytes of its
// pull requests, and the server then keeps such a message back, with all that follow it. The process has the server
// deliver the message to nobody, which lets it be acked, and handles a stand-in without the payload. The stand-in fails
// permanently like any other event: in order, with a record, a dead letter and an outcome.

// StandIn returns the headers of a message whose payload stays on the hub. The content type marks it, because a dead
// letter and its replay keep that.
func StandIn(head *jetstream.RawStreamMsg) nats.Header {
	header := maps.Clone(head.Header)
	header[cloudevent.HdrContentType] = []string{cloudevent.WithheldContentType}
	return header
}

// PullTooLarge returns a stand-in for a durable's next message, which exceeds the link's limit, and its sequence. after
// is the sequence that the previous call returned. If the message is nil, pull again.
func (reg *Registry) PullTooLarge(ctx context.Context, durable string, link natsconn.Link, after uint64) (*nats.Msg, uint64, error) {
	stream := reg.bus.Names.EventsStream()
	pull := reg.bus.JS.Route(jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT." + stream + "." + durable)
	reg.bus.JS.BeCareful()
	before, err := reg.DurableInfo(ctx, durable)
	if err != nil {
		return nil, 0, err
	}
	// A hub serves a new request even if nobody listens to its inbox, because a leaf node's interest may be on its way.
	if err := reg.bus.Conn.PublishRequest(pull, reg.bus.Conn.NewInbox(), []byte(`{"batch":1,"expires":1000000000}`)); err != nil {
		return nil, 0, fmt.Errorf("mesh: pull from %s: %w", durable, err)
	}
	now := before
	for try := range 10 {
		if retry.Sleep(ctx, time.Duration(try)*10*time.Millisecond) != nil {
			return nil, 0, context.Cause(ctx)
		}
		if now, err = reg.DurableInfo(ctx, durable); err != nil {
			return nil, 0, err
		}
		if now.Delivered.Consumer != before.Delivered.Consumer {
			break
		}
	}
	if now.Delivered.Consumer == before.Delivered.Consumer { // usually another process has just taken the message
		return nil, 0, fmt.Errorf("mesh: durable %s did not deliver a message above the leaf node's max_payload of %d: raise it", now.Name, link.Leaf)
	}
	// The server does not tell which message it delivered again, so the large unacked ones take turns.
	from, delivery := max(now.AckFloor.Stream, after)+1, 2
	if now.Delivered.Stream > before.Delivered.Stream {
		from = before.Delivered.Stream + 1
		delivery = 1
	}
	head, err := reg.bus.JS.FirstLarger(ctx, stream, FiltersOf(now.Config), from, now.Delivered.Stream, link.Deliverable())
	if head == nil {
		return nil, 0, err
	}
	msg := &nats.Msg{
		Subject: head.Subject, Header: StandIn(head), Sub: new(nats.Subscription), // the client parses the reply subject only of a subscribed message
		Reply: fmt.Sprintf("$JS.ACK.%s.%s.%d.%d.%d.%d.%d", stream, now.Name, delivery, head.Sequence, now.Delivered.Consumer, head.Time.UnixNano(), now.NumPending),
	}
	// The server would repeat at once a delivery that nobody received.
	if err := reg.bus.Conn.Publish(msg.Reply, fmt.Appendf(nil, `-NAK {"delay":%d}`, now.Config.AckWait.Nanoseconds())); err != nil {
		return nil, 0, fmt.Errorf("mesh: hold message %d: %w", head.Sequence, err)
	}
	return msg, head.Sequence, nil
}
