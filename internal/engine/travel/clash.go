package travel

import (
	"context"
	"maps"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
)

// Suffix returns the suffix of the replayed clash that ctx follows from, or "".
func Suffix(ctx context.Context) action.Suffix {
	return action.ParseSuffix(lineage.Header(ctx, action.Header))
}

// SetApart gives e the context's [Suffix], if any: in its key, in an id that is made from a name, and as a header for its
// handlers. A second call changes nothing. It does not change the caller's map.
func SetApart(ctx context.Context, e *mesh.Event) {
	suffix := Suffix(ctx)
	if suffix == "" {
		return
	}
	e.IdempotencyKey = suffix.Key(e.IdempotencyKey)
	e.ID = suffix.ID(e.ID)
	headers := make(map[string]string, len(e.Headers)+1)
	maps.Copy(headers, e.Headers)
	headers[action.Header] = string(suffix)
	e.Headers = headers
}
