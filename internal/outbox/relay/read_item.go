package relay

import (
	"time"

	"jetmesh/internal/outbox/line"
	"jetmesh/mesh"
)

// An item is an outbox row from the time it is read until its publish is acked.
type item struct {
	seq             int64
	publishable     bool   // the row is pending, or its tracked_status asks for another publish
	publishedBefore bool   // the row has a published_at
	due             bool   // next_retry_at is null or has passed
	tracked         string // the row's tracked_status; dispatching also for such a row that has none
	event           mesh.Event

	size      int    // bytes counted against maxBytesInFlight; 0 until it is sent or queued
	msgID     string // message id of the latest publish
	tries     int    // publishes that failed or timed out
	refusals  int    // publishes that the server rejected because of the message itself
	notBefore time.Time
	streamSeq uint64 // stream sequence of the event's latest message
	lostSeq   uint64 // stream sequence of the lost message that this publish replaces; 0 if none
	owner     string // last known subscription that owns the consumer

	hasFailed bool    // the row's status is failed
	returned  bool    // a process has returned the row's latest message
	after     string  // see [wire.HeaderAfter]; "" for an unordered consumer
	admitted  bool    // the reader has offered the row to its line, so it has had its turn and its owner's credit
	leadsLine bool    // its line has chosen the row as its next head
	followed  bool    // see [wire.HeaderFollowed]
	run       []byte  // the body of the row's message, if that carries followers
	flight    *flight // set if the row is sent as the head of a line

	waitedItsTurn bool // the row comes from a tenant's queue
	tenant        tenantKey

	row *inFlightRow // set when the publisher takes the item
}

func (it *item) line() line.Key { return line.KeyOf(&it.event) }
