package mesh

import (
	"context"

	"jetmesh/internal/engine/sibling"
)

// forTaps reports whether an owner has met a message that was published before its consumer had one. The relay sends the event
// again from its row, in order with older events that the stream no longer holds.
func (d *delivery) forTaps() bool {
	return !d.r.sub.tap && d.msg.Headers().Get(sibling.HeaderUnowned) != ""
}

// SkipsUnowned reports whether a subscription has running processes, and all of them skip the messages that were published for
// taps alone. Processes of older releases handle those messages.
func (reg *Registry) SkipsUnowned(ctx context.Context, subscription string) (skips bool, err error) {
	processes, err := reg.processes(ctx)
	if err != nil {
		return false, err
	}
	for _, p := range processes {
		if p.Subscription(subscription) == nil {
			continue
		}
		if skips = p.SkipsUnowned; !skips {
			break
		}
	}
	return skips, nil
}
