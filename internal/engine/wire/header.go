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
