package saga

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/engine/lineage"
)

// A handlerRun names the run of a handler that has begun a saga with a Work.ID. It is zero for any other saga.
type handlerRun struct {
	Subscriber string `json:"subscriber,omitempty"`
	Cause      string `json:"cause"`
	Retry      string `json:"retry,omitempty"` // see [lineage.Origin]

	at time.Time // of the cause
}

func handlerRunOf(ctx context.Context) handlerRun {
	origin, _ := lineage.OriginOf(ctx, "")
	cause, at := lastingid.Cause(ctx, "", time.Now())
	return handlerRun{Subscriber: origin.Subscriber, Cause: cause, Retry: origin.Retry, at: at}
}

// retries reports whether the earlier run has failed, and this one is a later attempt at its event. After a mere crash, the
// earlier run may have acted on its saga's failure.
func (h handlerRun) retries(earlier handlerRun) bool {
	return h.Subscriber == earlier.Subscriber && h.Cause == earlier.Cause && h.Retry != "" && h.Retry != earlier.Retry
}

// freeForRetry takes the Work.ID from a saga that is undone, if its handler has asked for another try.
func (r *run) freeForRetry(ctx context.Context, first *storedRequest) (freed bool, err error) {
	var failure storedFailure
	if first.differs || first.outcome != OutcomeCompensated || decode([]byte(first.result), &failure) != nil || !r.handler.retries(failure.Handler) {
		return false, nil
	}
	const free = `update {{schema}}.saga set request_id = null, request_digest = null where id = $1::uuid`
	if _, err := r.x.store.db.Exec(ctx, r.x.store.schema.SQL(free), first.id); err != nil {
		return false, fmt.Errorf("saga: free Work.ID: %w", err)
	}
	return true, nil
}

// newRef returns the id and the first epoch of a saga. A handler's saga with a Work.ID gets the same id when a failover has
// lost it, and the handler runs again. Its calls then have their former keys.
//
// Outside a handler, the id stays new. A client repeats a request that has failed, and many gateways answer the key of a
// refunded charge with its first success.
func (r *run) newRef(ctx context.Context, fresh uuid.UUID) (sagaRef, error) {
	h, now := r.handler, time.Now()
	if len(r.queue) == 0 || !lastingid.CanDerive(h.at, now) || r.x.relay.mayHavePurged(now.Sub(h.at)) {
		return sagaRef{ID: fresh.String(), Epoch: 1}, nil
	}
	// Two subscribers of a topic may have the same Work.ID in their databases.
	work := fmt.Sprintf("%q %q %q %q %x", h.Subscriber, r.x.cfg.Schema, r.ownScope(), r.name(), r.request.digest)
	// Logic may ask for other calls the second time, and one action must not get another's key.
	for _, q := range r.queue {
		if act, err := r.x.cfg.Registry.resolve(q.value, q.work.aggregate()); err == nil { // preflight reports the error
			work += fmt.Sprintf(" %q", act.code)
		}
	}
	id := lastingid.Derive(work, r.request.id, h.Cause, h.at)
	// The id of a retry follows from that of the failed saga before it.
	for failed := h.Retry != ""; failed; {
		const hasFailed = `select exists (select from {{schema}}.saga where id = $1::uuid and request_id is null)`
		if err := r.x.store.db.QueryRow(ctx, r.x.store.schema.SQL(hasFailed), id).Scan(&failed); err != nil {
			return sagaRef{}, fmt.Errorf("saga: look up earlier tries: %w", explainSchema(err))
		}
		if failed {
			id = lastingid.Derive(work, r.request.id, id, h.at)
		}
	}
	// The lost execution may still be running. Its own epoch keeps it out of this one's rows.
	return sagaRef{ID: id, Epoch: now.UnixMicro()}, nil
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
