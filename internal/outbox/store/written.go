package store

import "jetmesh/mesh"

// IsWritten is the SQL condition that outbox row o was written for its consumer, and is no copy of a published event.
// An erased copy has no headers, and a stored copy may have no position.
const IsWritten = `(o.log_position is null and not o.headers ? '` + mesh.PublishedIDHeader + `')`

// WrittenAt is the SQL expression for the time at which the event of outbox row o was written or published. A copy may
// be made days later, so the log has its time. Once the log is purged, the time at which the relay numbered the event
// stands in. The result is never after o.created_at, so the indexes on that column bound a search.
const WrittenAt = `(case when o.log_position is null then o.created_at else least(o.created_at, coalesce(
	(select e.created_at from {{schema}}.topic_event e where e.event_type = o.event_type and e.position = o.log_position), o.logged_at)) end)`
