package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/identity"
	"jetmesh/internal/message/lineage"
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
	if r.request.id == "" || len(r.queue) == 0 || !lastingid.CanDerive(at, now) {
		return sagaRef{ID: fresh.String(), Epoch: 1}, nil
	}
	log, err := r.x.logName(ctx) // each database has its own Work.IDs
	if err != nil {
		return sagaRef{}, err
	}
	work := fmt.Sprintf("%q %q %q %x", log, r.ownScope(), r.name(), r.request.digest)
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

// An adopted dump has its original's first source id. Any other copy of a database is told apart by its home.
const selectLogName = `
select coalesce(former_sources[1], source_id) || case when ` + identity.MovedSQL + ` then {{schema}}.home() else '' end from {{schema}}.meta`

// logName names the executor's saga log in a way that outlasts a failover and a restore.
func (x *Executor) logName(ctx context.Context) (string, error) {
	if known := x.knownLogName.Load(); known != nil {
		return *known, nil
	}
	var name string
	if err := x.store.db.QueryRow(ctx, x.store.schema.SQL(selectLogName)).Scan(&name); err != nil {
		return "", fmt.Errorf("saga: read the database's identity: %w", explainSchema(err))
	}
	x.knownLogName.Store(&name)
	return name, nil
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
