package mesh

import (
	"strings"
	"time"
)

// A tap becomes a [Queue] of the same name at a fixed time: the tap delivers the events published before, and the queue the rest.

func (d *delivery) publishedAt() time.Time {
	if strings.HasPrefix(strings.TrimPrefix(d.msg.Subject(), d.r.bus.Names.Prefix()), ".replay.") {
		return time.Time{}
	}
	return d.meta.Timestamp
}

// queued reports whether the event is the queue's to deliver, see [engine.Until].
func (d *delivery) queued() bool {
	return !d.r.sub.until.IsZero() && !d.publishedAt().Before(d.r.sub.until)
}
