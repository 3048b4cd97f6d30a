package mesh

import "jetmesh/internal/sibling"

// forTaps reports whether an owner has met a message that was published before its consumer had one. The relay sends the event
// again from its row, in order with older events that the stream no longer holds.
func (d *delivery) forTaps() bool {
	return !d.r.sub.tap && d.msg.Headers().Get(sibling.HeaderUnowned) != ""
}
