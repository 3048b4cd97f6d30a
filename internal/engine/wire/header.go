package wire

import (
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/cloudevent"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh/event"
)

// SetHeaders sets the headers that [event.Event.Message] would make.
func SetHeaders(b *sibling.HeaderBuffer, e *event.Event, msgID string) {
	b.Set(nats.MsgIdHdr, msgID)
	(*cloudevent.Event)(e).Each(b.Set)
}

// SetRunHeaders is SetHeaders for a run whose first event is head.
func SetRunHeaders(b *sibling.HeaderBuffer, head *event.Event, msgID string) {
	b.Set(nats.MsgIdHdr, msgID)
	(*cloudevent.Event)(head).Each(func(key, value string) {
		if key == cloudevent.HdrSpecVersion {
			value = cloudevent.RunVersion
		}
		b.Set(key, value)
	})
	b.Set(cloudevent.HdrRun, "1")
}
