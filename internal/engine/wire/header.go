package wire

import (
	"github.com/nats-io/nats.go"

	"jetmesh/internal/message/cloudevent"
	"jetmesh/mesh"
)

// SetHeaders sets the headers that [mesh.Event.Message] would make.
func SetHeaders(b *HeaderBuffer, e *mesh.Event, msgID string) {
	b.Set(nats.MsgIdHdr, msgID)
	e.EachHeader(b.Set)
}

// SetRunHeaders is SetHeaders for a run whose first event is head.
func SetRunHeaders(b *HeaderBuffer, head *mesh.Event, msgID string) {
	b.Set(nats.MsgIdHdr, msgID)
	head.EachHeader(func(key, value string) {
		if key == cloudevent.HdrSpecVersion {
			value = cloudevent.RunVersion
		}
		b.Set(key, value)
	})
	b.Set(cloudevent.HdrRun, "1")
}
