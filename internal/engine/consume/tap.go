package consume

import (
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh/meshtype"
)

// applyStart sets the start position in the configuration of a new durable.
func applyStart(s meshtype.Start, cfg *jetstream.ConsumerConfig) {
	switch {
	case s.New:
		cfg.DeliverPolicy = jetstream.DeliverNewPolicy
	case !s.Since.IsZero():
		since := s.Since.UTC()
		cfg.DeliverPolicy = jetstream.DeliverByStartTimePolicy
		cfg.OptStartTime = &since
	default:
		cfg.DeliverPolicy = jetstream.DeliverAllPolicy
	}
}

// resetForTap removes the owner's generation and failure counts from a tap's event. The generation is kept only for a
// replay on the tap's own subject.
func (d *delivery) resetForTap() {
	if !d.r.sub.Tap {
		return
	}
	d.event.Failures, d.event.LastAttempt = 0, 0
	if own := strings.TrimSuffix(d.r.bus.Names.ReplayFilter(d.r.sub.Name), ">"); !strings.HasPrefix(d.msg.Subject(), own) {
		d.event.Generation = 0
	}
}

// republished reports whether the event was republished under another message id. It may then have a failure record
// even on its first delivery.
func (d *delivery) republished() bool {
	return d.msg.Headers().Get(nats.MsgIdHdr) != d.event.MsgID()
}

// source returns the outbox that receives the delivery's outcome. It returns "" for a tap, which reports none.
func (d *delivery) source() string {
	if d.r.sub.Tap {
		return ""
	}
	return d.event.Source
}
