package bulk

import (
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// Handlers has a method for each operation that starts, reads or controls a job.
type Handlers struct {
	*handler.Deps
	Snapshots *snapshot.Cache
}
