package ops

import (
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// Handlers has a method for each operation on a single record or a list of records.
type Handlers struct {
	*handler.Deps
	Snapshots *snapshot.Cache
}
