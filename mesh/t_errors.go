package mesh

import "jetmesh/internal/jsx/kv"

// ErrConflict means that a record or document was changed concurrently. Read it again before deciding.
var ErrConflict = kv.ErrConflict
