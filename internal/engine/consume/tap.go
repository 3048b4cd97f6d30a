package consume

import (
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh/meshtype"
)

// applyStart sets the place in a durable that is to be made.
func applyStart(s meshtype.Start, cfg *jetstream.ConsumerConfig) {
	switch {
	case s.New:
		cfg.DeliverPolicy = jetstream.DeliverNewPolicy
	case !s.Since.IsZero():
		since := s.Since.UTC()
		cfg.DeliverPolicy, cfg.OptStartTime = jetstream.DeliverByStartTimePolicy, &since
	default:
		cfg.DeliverPolicy = jetstream.DeliverAllPolicy
	}
}

// adapt removes the owner's state from an event: a generation that an operator raised there, and the
// failures there. Only on the tap's own subject does the generation mean the tap.
func (d *delivery) adapt() {
	if !d.r.sub.Tap {
		return
	}
	d.event.Failures, d.event.LastAttempt = 0, 0
	if own := strings.TrimSuffix(d.r.bus.Names.ReplayFilter(d.r.sub.Name), ">"); !strings.HasPrefix(d.msg.Subject(), own) {
		d.event.Generation = 0
	}
}

// again reports whether the message is not the event's first: it was published once more, under
// another message id, and the event may have a record though the server delivers it the first time.
func (d *delivery) again() bool {
	return d.msg.Headers().Get(nats.MsgIdHdr) != d.event.MsgID()
}

// source is the outbox that is told of outcomes: none, of a tap's.
func (d *delivery) source() string {
	if d.r.sub.Tap {
		return ""
	}
	return d.event.Source
}
