package mesh

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A tap becomes a [Queue] of the same name at a fixed time: the tap delivers the events published before, and the queue the rest.

// Until makes a tap ack, unseen, the events that were published at or after a time: its queue takes over from there.
func (s Subscription) Until(t time.Time) Subscription {
	s.until = t
	return s
}

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill.
func (d Delivery[T]) PublishedAt() time.Time { return d.publishedAt }

func (d *delivery) publishedAt() time.Time {
	if strings.HasPrefix(strings.TrimPrefix(d.msg.Subject(), d.r.m.Names.prefix), ".replay.") {
		return time.Time{}
	}
	return d.meta.Timestamp
}

// queued reports whether the event is the queue's to deliver, see [Subscription.Until].
func (d *delivery) queued() bool {
	return !d.r.sub.until.IsZero() && !d.publishedAt().Before(d.r.sub.until)
}

// Drained reports whether a tap has answered all of its replays, and all events that were published before a time that has passed.
func (m *Mesh) Drained(ctx context.Context, tap *Durable, until time.Time) (bool, error) {
	stream, err := m.Events(ctx)
	if err != nil || m.Now().Before(until) {
		return false, err
	}
	for _, filter := range tap.Filters {
		msg, err := stream.GetMsg(ctx, tap.AckFloor+1, jetstream.WithGetMsgSubject(filter))
		switch {
		case errors.Is(err, jetstream.ErrMsgNotFound):
		case err != nil:
			return false, fmt.Errorf("mesh: look ahead of tap %s: %w", tap.Subscription, err)
		case msg.Time.Before(until), filter == m.Names.ReplayFilter(tap.Subscription):
			return m.caughtUp(ctx, stream, tap) // the floor of a tap that never got a message may lie before its start
		}
	}
	return true, nil
}

func (m *Mesh) caughtUp(ctx context.Context, stream jetstream.Stream, tap *Durable) (bool, error) {
	c, err := stream.Consumer(ctx, tap.Name)
	if err != nil {
		return false, fmt.Errorf("mesh: look up durable %s: %w", tap.Name, err)
	}
	return c.CachedInfo().NumPending == 0 && c.CachedInfo().NumAckPending == 0, nil
}

// RetireTap deletes the durable and the checkpoint of a tap that has become a queue. Failure records and dead letters stay.
func (m *Mesh) RetireTap(ctx context.Context, name string) error {
	if err := m.RemoveSubscription(ctx, name, RemoveOptions{}); err != nil {
		return err
	}
	return m.checkpoints.Delete(ctx, retriesKey(name), m.Names.TapDurable(name))
}
