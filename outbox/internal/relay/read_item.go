package relay

import (
	"time"

	"jetmesh/mesh"
)

// An item is an outbox row from the time it is read until its publish is acked.
type item struct {
	seq             int64
	publishable     bool   // the row is pending, or its tracked_status asks for another publish
	publishedBefore bool   // the row has a published_at
	due             bool   // next_retry_at is null or has passed
	tracked         string // the row's tracked_status
	event           mesh.Event

	size       int    // bytes counted against maxBytesInFlight; 0 until it is sent or queued
	msgID      string // message id of the latest publish
	tries      int    // publishes that failed or timed out
	refusals   int    // publishes that the server rejected because of the message itself
	notBefore  time.Time
	streamSeq  uint64 // stream sequence of the event's latest message
	lostSeq    uint64 // stream sequence of the lost message that this publish replaces; 0 if none
	ordered    bool   // the consumer's owner is ordered
	owner      string // last known subscription that owns the consumer
	after      string // id of the event that must succeed first (sibling.HeaderAfter); only with HoldOnFailure
	leadsBatch bool   // the item is the first in an atomic batch of its aggregate

	waitedItsTurn bool // the row comes from a tenant's queue
	tenant        tenantKey

	row *inFlightRow // set when the publisher takes the item
}
