package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/engine/lineage"
)

// A skipped step may have kept its effect.
const freeID = `
update {{schema}}.saga h set request_id = null, request_digest = null where id = $1::uuid and outcome = 'compensated'
	and not exists (select from {{schema}}.saga_step s where s.saga_id = h.id and s.state = 'SKIPPED')`

// freeForRetry frees the Work.ID of an undone saga if the handler returns the saga's error, and so asks for another try. A
// handler that does anything else may have acted on the failure, as by charging another card.
func (r *run) freeForRetry(ctx context.Context, failure error) {
	id := r.header.ID
	if repeated, is := failure.(*RepeatedError); is {
		id = repeated.Saga
	} else if failure == nil || r.loggedSteps == 0 {
		return
	}
	lineage.OnFailure(ctx, func(returned error) {
		if !errors.Is(returned, failure) {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pollTimeout)
		defer cancel()
		_, _ = r.x.store.db.Exec(ctx, r.x.store.schema.SQL(freeID), id) // else the retry gets a RepeatedError, and frees it
	})
}

// newRef returns the id and the first epoch of a saga. A handler's saga with a Work.ID gets the same id when a failover has
// lost it, and the handler runs again. Its calls then have their former keys.
//
// Outside a handler, the id stays new. A client repeats a request that has failed, and many gateways answer the key of a
// refunded charge with its first success.
func (r *run) newRef(ctx context.Context, fresh uuid.UUID) (sagaRef, error) {
	now := time.Now()
	cause, at := lastingid.Cause(ctx, "", now)
	if r.request.id == "" || len(r.queue) == 0 || !lastingid.CanDerive(at, now) || r.x.relay.mayHavePurged(now.Sub(at)) {
		return sagaRef{ID: fresh.String(), Epoch: 1}, nil
	}
	origin, _ := lineage.OriginOf(ctx, "") // two subscribers of a topic may have the same Work.ID in their databases
	work := fmt.Sprintf("%q %q %q %q %x", origin.Subscriber, r.x.cfg.Schema, r.ownScope(), r.name(), r.request.digest)
	// Logic may ask for other calls the second time, and one action must not get another's key.
	for _, q := range r.queue {
		if act, err := r.x.cfg.Registry.resolve(q.value, q.work.aggregate()); err == nil { // preflight reports the error
			work += fmt.Sprintf(" %q", act.code)
		}
	}
	const wasFreed = `select exists (select from {{schema}}.saga where id = $1::uuid and request_id is null)`
	for {
		id := lastingid.Derive(work, r.request.id, cause, at)
		var freed bool
		if err := r.x.store.db.QueryRow(ctx, r.x.store.schema.SQL(wasFreed), id).Scan(&freed); err != nil {
			return sagaRef{}, fmt.Errorf("saga: look up earlier tries: %w", explainSchema(err))
		}
		if !freed {
			// The lost execution may still be running. Its own epoch keeps it out of this one's rows.
			return sagaRef{ID: id, Epoch: now.UnixMicro()}, nil
		}
		cause = id // each try follows from the one before it
	}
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
