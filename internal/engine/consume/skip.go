package consume

import (
	"slices"

	"jetmesh/internal/engine/sibling"
)

// skips reports whether to ack a message without a handler: it was handled before its consumer was moved, its consumer
// has another owner now, or it is for taps alone.
func (d *delivery) skips() bool {
	a := &d.r.sub.assigned
	return d.forTaps() || a.ID != "" && (slices.Contains(a.Lost, d.event.Consumer) || a.Handled[d.event.Consumer].Has(d.meta.Sequence.Stream, d.meta.Timestamp))
}

// forTaps reports whether an owner has received a message that was published while its consumer had only taps. The
// relay sends the event again from its row, in order with older events that the stream no longer holds.
func (d *delivery) forTaps() bool {
	return !d.r.sub.Tap && d.msg.Headers().Get(sibling.HeaderUnowned) != ""
}

// queued reports whether the webhook endpoint's queue delivers the event instead; see [Subscription].Until.
func (d *delivery) queued() bool {
	return !d.r.sub.Until.IsZero() && !d.publishedAt().Before(d.r.sub.Until)
}
