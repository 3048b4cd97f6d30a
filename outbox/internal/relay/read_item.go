package relay

import (
	"time"

	"jetmesh/mesh"
)

// An item is a row on its way into the stream.
type item struct {
	seq       int64
	publish   bool   // it is pending, or due again by an operator's word
	published bool   // before now, under an older generation
	due       bool   // it does not wait for a retry
	tracked   string // the row's tracked_status
	event     mesh.Event

	size      int    // what it takes of bytesInFlight; 0: nothing yet
	msgID     string // under which it was published last
	tries     int    // publishes whose fate is unknown, or that the server refused
	refusals  int    // of them those for its own sake
	notBefore time.Time
	streamSeq uint64 // of its latest message
	lost      uint64 // the message that it is published in place of; 0: none
	ordered   bool   // its consumer's owner keeps the order
	unowned   bool   // its message is for taps alone
	owner     string // the subscription that owned its consumer last
	leads     bool   // it is the first in a batch of its aggregate

	row *inFlightRow // set when the publisher takes the item
}
