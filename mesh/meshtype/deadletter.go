package meshtype

import (
	"time"

	"jetmesh/mesh/event"
)

// A DeadLetter is an event that its subscription has given up, as MESH_DEAD keeps it.
type DeadLetter struct {
	event.Event            // without its payload in a list
	Seq          uint64    // in the stream of dead letters: its id
	Subscription string    // that gave it up
	ErrorCode    string    // why
	ErrorMessage string    // at most 256 bytes; the record has it all
	RetryCount   int       // of the event when it died
	Attempts     []Attempt // the latest five
	DiedAt       time.Time
	StreamSeq    uint64 // of its message in the events stream
}

// A DeadFilter selects dead letters; fields that are set must all match.
type DeadFilter struct{ Subscription, Consumer, Type string }
