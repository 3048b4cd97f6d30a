package saga

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/engine/lineage"
)

// newRef returns the id and the first epoch of a saga. A handler's saga with a Work.ID gets the same id when a failover has
// lost it, and the handler runs again. Its calls then have their former keys.
//
// Outside a handler, the id stays new. A client repeats a request that has failed, and many gateways answer the key of a
// refunded charge with its first success.
func (r *run) newRef(ctx context.Context, fresh uuid.UUID) sagaRef {
	now := time.Now()
	cause, at := lastingid.Cause(ctx, "", now)
	if r.request.id == "" || len(r.queue) == 0 || !lastingid.CanDerive(at, now) || r.x.relay.mayHavePurged(now.Sub(at)) {
		return sagaRef{ID: fresh.String(), Epoch: 1}
	}
	origin, _ := lineage.OriginOf(ctx, "") // two subscribers of a topic may have the same Work.ID in their databases
	work := fmt.Sprintf("%q %q %q %x", origin.Subscriber, r.ownScope(), r.name(), r.request.digest)
	// The lost execution may still be running. Its own epoch keeps it out of this one's rows.
	return sagaRef{ID: lastingid.Derive(work, r.request.id, cause, at), Epoch: now.UnixMicro()}
}

// isAnothers reports whether a repeat has begun the saga again, after a failover took it from this execution.
func (r *run) isAnothers(outcome string, epoch int64) bool {
	return epoch != r.header.Epoch && (outcome == OutcomeRunning || outcome == OutcomeCommitted)
}
