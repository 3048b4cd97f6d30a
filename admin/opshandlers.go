package admin

import (
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// opsHandlers has a method for each operation on a single record or a list of records.
type opsHandlers struct {
	*handler.Deps
	snapshots *snapshot.Lookout // nil when an operation is called without HTTP
}
