package mesh

import (
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Tap turns a subscription into a listener beside the owner, under a name of its own: for analytics, webhooks, a cache. It has
// its own progress, failure records, dead letters and maxRetries, and its outcome is not the event's status. A consumer has any
// number of taps, and taps of one name are merged, so that one tap may listen to many consumers:
//
//	m.Handle(mesh.Tap("analytics", mesh.On("orders", "order.created", count)))
//
// A tap passes over, at once, the event types that it has never had a handler for, and records when. Once it gets a handler for such
// a type, jetmesh doctor prints the command that refills those events. A type that any process of the tap handles, or has handled,
// is not passed over: its events wait for a handler and then fail, as do all unhandled events if [Subscription.AwaitHandler] is set.
//
// If a consumer has only taps, its events are dispatched once they are published. An owner that starts later still gets those
// whose rows exist.
//
// Nothing is held back for a tap: messages that its owner has settled are trimmed, see [Gap]. The
// number of retries that an event brings along binds its owner only.
func Tap(name string, s Subscription) Subscription {
	s.Name, s.tap = name, true
	return s
}

// Start is where a tap begins when its durable is first made: with everything that the stream
// holds by default. Later it goes on from where it was.
type Start struct {
	New   bool      // with what is published from then on
	Since time.Time // with what was published since
}

// applyStart sets the place in a durable that is to be made.
func applyStart(s Start, cfg *jetstream.ConsumerConfig) {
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

// kind of the subscription's durable.
func (s *Subscription) kind() string {
	if s.tap {
		return KindTap
	}
	return KindOwner
}

// durableName is the durable of a subscription of a kind.
func durableName(n Names, kind, subscription string) string {
	if kind == KindTap {
		return n.TapDurable(subscription)
	}
	return n.OwnerDurable(subscription)
}

// retries that bind an event at this subscription: at its owner the event's own come first.
func (s *Subscription) retries(e *Event) int {
	n := e.MaxRetries
	if n == 0 || s.tap {
		n = s.MaxRetries
	}
	return max(n, 0)
}

// adapt removes the owner's state from an event: a generation that an operator raised there, and the
// failures there. Only on the tap's own subject does the generation mean the tap.
func (d *delivery) adapt() {
	if !d.r.sub.tap {
		return
	}
	d.event.Failures, d.event.LastAttempt = 0, 0
	if own := strings.TrimSuffix(d.r.m.Names.ReplayFilter(d.r.sub.Name), ">"); !strings.HasPrefix(d.msg.Subject(), own) {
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
	if d.r.sub.tap {
		return ""
	}
	return d.event.Source
}
