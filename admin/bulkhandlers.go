package admin

import "jetmesh/admin/internal/handler"

// bulkHandlers has a method for each operation that starts, reads or controls a job.
type bulkHandlers struct{ *handler.Deps }
