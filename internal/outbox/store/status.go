package store

import (
	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
)

// Values of tracked_status for rows that an operator has changed. tracked_status can also equal the row's status.
const (
	TrackReplay = "replay" // the row is pending, and is published on its owner's replay subject
	TrackRetry  = "retry"  // the row was marked failed, and goes to its owner alone at next_retry_at
)

// Values of tracked_status for rows that are to be published again. The status stays as it is.
const (
	TrackRepublish = "republish" // the message is gone from the stream
	TrackRedeliver = "redeliver" // the message was acked, but its outcome was lost or postponed the event
)

// TrackHeld is the tracked_status of a pending row that waits behind an earlier event; see package line.
const TrackHeld = "held"

// AwaitsOwner is the SQL condition for an unowned row o that must still be handed over to an owner. It excludes rows
// without a payload; see outbox.Row.Purged. It also excludes those that the webhook router of an old release has had.
const AwaitsOwner = `(o.unowned is true and o.status = 'dispatched' and o.content_type <> '` + mesh.ErasedContentType + `'
	and o.consumer <> '` + subscribers.WebhookConsumer + `'
	and (octet_length(o.payload) > 0 or trim(split_part(o.content_type, ';', 1)) not like '%json'))`

// HolderStarting follows the relay's name in meta.lease_holder until NATS has stored that session's checkpoint.
const HolderStarting = " (starting)"
