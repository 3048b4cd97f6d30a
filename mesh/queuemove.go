package mesh

import (
	"strings"
	"time"
)

// A tap becomes a [Queue] of the same name at a fixed time: the tap delivers the events published before, and the queue the rest.

// Until makes a tap ack, unseen, the events that were published at or after a time: its queue takes over from there.
func (engine) Until(s Subscription, t time.Time) Subscription {
	s.until = t
	return s
}

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill.
func (d Delivery[T]) PublishedAt() time.Time { return d.publishedAt }

func (d *delivery) publishedAt() time.Time {
	if strings.HasPrefix(strings.TrimPrefix(d.msg.Subject(), d.r.m.Names.Prefix()), ".replay.") {
		return time.Time{}
	}
	return d.meta.Timestamp
}

// queued reports whether the event is the queue's to deliver, see [engine.Until].
func (d *delivery) queued() bool {
	return !d.r.sub.until.IsZero() && !d.publishedAt().Before(d.r.sub.until)
}
