package bulk

import "jetmesh/admin/internal/handler"

// BulkHandlers has a method for each operation that starts, reads or controls a job.
type BulkHandlers struct{ *handler.Deps }
