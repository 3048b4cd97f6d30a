package ops

import (
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
)

// OpsHandlers has a method for each operation on a single record or a list of records.
type OpsHandlers struct {
	*handler.Deps
	Snapshots *snapshot.Lookout // nil when an operation is called without HTTP
}
