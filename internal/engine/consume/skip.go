package consume

import (
	"slices"

	"jetmesh/internal/engine/sibling"
)

// shouldSkip reports whether to ack a message without running a handler. That is the case if the event was already
// handled before its consumer was moved here, if its consumer now has another owner, or if it was published for taps
// only.
func (d *delivery) shouldSkip() bool {
	a := &d.r.sub.assigned
	return d.publishedForTapsOnly() || a.ID != "" && (slices.Contains(a.Lost, d.event.Consumer) || a.Handled[d.event.Consumer].Has(d.meta.Sequence.Stream, d.meta.Timestamp))
}

// publishedForTapsOnly reports whether an owner has received a message that was published while its consumer had only
// taps. The owner can skip the message: the relay sends the event again from its outbox row, in order with older events
// that the stream no longer holds.
func (d *delivery) publishedForTapsOnly() bool {
	return !d.r.sub.Tap && d.msg.Headers().Get(sibling.HeaderUnowned) != ""
}

// deliveredByQueue reports whether the webhook endpoint's queue delivers the event instead of this subscription; see
// [Subscription].Until.
func (d *delivery) deliveredByQueue() bool {
	return !d.r.sub.Until.IsZero() && !d.publishedAt().Before(d.r.sub.Until)
}
