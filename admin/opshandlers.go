package admin

import "jetmesh/admin/internal/handler"

// opsHandlers has a method for each operation on a single record or a list of records.
type opsHandlers struct {
	*handler.Deps
	snapshots *lookout // nil when an operation is called without HTTP
}
