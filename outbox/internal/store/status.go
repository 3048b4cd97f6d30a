package store

import "jetmesh/mesh"

// The values of column status that the relay's Go code needs. Package outbox documents all of them.
const (
	StatusPending = "pending"
	StatusFailed  = "failed"
)

// Values of tracked_status beside the statuses themselves.
const (
	TrackReplay = "replay" // pending: to be published to its owner alone
	TrackRetry  = "retry"  // failed by hand: to be published so when next_retry_at has come
)

// Values of tracked_status for rows that are to be published again. The status stays as it is.
const (
	TrackRepublish = "republish" // the message is gone
	TrackRedeliver = "redeliver" // the message was answered for, and the outcome is lost or postponed the event
)

// AwaitsOwner holds for a row o that an owner is still to get. A row without its payload is left alone, see [Row.Purged].
const AwaitsOwner = `(o.unowned is true and o.status = 'dispatched' and o.content_type <> '` + mesh.ErasedContentType + `'
	and (octet_length(o.payload) > 0 or trim(split_part(o.content_type, ';', 1)) not like '%json'))`
