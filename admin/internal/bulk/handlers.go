package bulk

import "jetmesh/admin/internal/handler"

// Handlers has a method for each operation that starts, reads or controls a job.
type Handlers struct{ *handler.Deps }
