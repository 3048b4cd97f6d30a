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
	work := fmt.Sprintf("%q %q %q %q %x", origin.Subscriber, r.x.cfg.Schema, r.ownScope(), r.name(), r.request.digest)
	// Logic may ask for other calls the second time, and one action must not get another's key.
	for _, q := range r.queue {
		if act, err := r.x.cfg.Registry.resolve(q.value, q.work.aggregate()); err == nil { // preflight reports the error
			work += fmt.Sprintf(" %q", act.code)
		}
	}
	// The lost execution may still be running. Its own epoch keeps it out of this one's rows.
	return sagaRef{ID: lastingid.Derive(work, r.request.id, cause, at), Epoch: now.UnixMicro()}
}

// isAnothers reports whether a repeat has begun the saga again, after a failover took it from this execution.
func (r *run) isAnothers(outcome string, epoch int64) bool {
	return epoch != r.header.Epoch && (outcome == OutcomeRunning || outcome == OutcomeCommitted)
}

// reportUndoOfRepeat is for a rollback that was fenced. Nothing can stop an undo that is on its way.
func (r *run) reportUndoOfRepeat(ctx context.Context) {
	var outcome string
	var epoch int64
	err := r.x.store.db.QueryRow(ctx, r.x.store.schema.SQL(selectOutcome), r.header.ID).Scan(&outcome, &epoch)
	if err == nil && r.isAnothers(outcome, epoch) {
		r.logger.Error().Msg("a saga was lost during its rollback and has begun again, so one of its calls may be undone")
	}
}

const selectOutcome = `select outcome, epoch from {{schema}}.saga where id = $1::uuid`
