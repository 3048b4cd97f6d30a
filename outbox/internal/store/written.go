package store

import "jetmesh/mesh"

// IsWritten is the SQL condition that outbox row o was written for its consumer, and is no copy of a published event.
// An erased copy has no headers, and a copy of release 0.3 has no position.
const IsWritten = `(o.log_position is null and not o.headers ? '` + mesh.PublishedIDHeader + `')`
