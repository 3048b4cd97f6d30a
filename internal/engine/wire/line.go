package wire

import (
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/message/cloudevent"
	"jetmesh/mesh"
)

// With these headers the relay tells an ordered subscriber where a message stands in its line; see package
// internal/outbox/line. Their names and values are stored in messages.
const (
	// HeaderAfter is AfterNothing or AfterAnything. The subscriber returns any other message to its row.
	HeaderAfter   = "mesh-after"
	AfterNothing  = "-" // the event is the head of its line
	AfterAnything = "*" // the event is in no line

	HeaderFollowed = "mesh-followed" // later events wait for the message's outcome
	HeaderReturned = "mesh-returned" // an earlier message was returned, and may have crashed its process
	HeaderServer   = "mesh-server"   // the [ServerRun] that has stored the message, unless the stream is replicated
)

// ServerRun names the run of the connected server: it changes with each restart.
func ServerRun(nc *nats.Conn) string {
	id := nc.ConnectedServerId()
	return id[max(len(id)-8, 0):]
}

// MaxRunTime is the time after which a process starts no further event of a run.
const MaxRunTime = 200 * time.Millisecond

// EventsOf returns the valid events of a message: one, or those of a run.
func EventsOf(header nats.Header, data []byte) (events []mesh.Event) {
	parts, _ := cloudevent.ParseRun(header, data) // ParseMessage refuses a malformed run too
	if parts == nil {
		parts = []cloudevent.Part{{Header: header, Data: data}}
	}
	for _, part := range parts {
		if e, err := mesh.ParseMessage(part.Header, part.Data); err == nil {
			events = append(events, e)
		}
	}
	return events
}
