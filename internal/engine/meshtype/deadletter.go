package meshtype

import (
	"time"

	"jetmesh/mesh"
)

// A DeadLetter is an event that a subscription has stopped retrying, as stored in the stream MESH_DEAD.
type DeadLetter struct {
	mesh.Event                  // the failed event; lists omit its payload
	Seq          uint64         // sequence in MESH_DEAD; the dead letter's id
	Subscription string         // the subscription in which the event failed
	ErrorCode    string         // code of the last failure, such as [mesh.CodeError]
	ErrorMessage string         // the last error's first 256 bytes; the failure record has more
	RetryCount   int            // the event's failure count when the dead letter was stored
	Attempts     []mesh.Attempt // the latest five attempts
	DiedAt       time.Time
	StreamSeq    uint64 // sequence of the original message in the events stream
}

// A DeadFilter selects dead letters; fields that are set must all match.
type DeadFilter struct{ Subscription, Consumer, Type string }
