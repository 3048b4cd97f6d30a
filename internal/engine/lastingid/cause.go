package lastingid

import (
	"context"
	"strings"
	"time"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/lineage"
)

// Cause names what makes a handler work on an aggregate, in a way that a restore does not change. at is zero outside a handler.
func Cause(ctx context.Context, aggregateID string, now time.Time) (cause string, at time.Time) {
	origin, inHandler := lineage.OriginOf(ctx, aggregateID)
	if key := lineage.Header(ctx, wire.FlowKeyHeader); inHandler && key != "" { // a flow repeats a request in a new event
		asker, _, _ := strings.Cut(key, "/")
		return key + " " + lineage.Header(ctx, wire.FlowOpHeader), TimeOf(asker)
	}
	// The id comes first, because a debounced or rescheduled event can have another Time after a restore.
	if at := TimeOf(origin.ID); CanDerive(at, now) {
		return origin.ID, at
	}
	return origin.ID, origin.Time
}
