package flow

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/message/lineage"
)

// callingFlowKey marks the context of Done, Undone and Late with their flow.
type callingFlowKey struct{}

// newID returns the UUID for a new flow. In a handler it comes from the cause, unless an earlier flow
// has had that one.
func newID(ctx context.Context, tx flowstore.Tx, f *flowstate.Flow, opening flowstore.Opening) (string, error) {
	cause, at := lastingCause(ctx, f.AggregateID, opening.Now)
	if lastingid.CanDerive(at, opening.Now) && opening.MayReadKept {
		id := lastingid.Derive(f.Definition, f.AggregateID, cause, at)
		if used, err := tx.IDUsed(ctx, id); err != nil || !used {
			return id, err
		}
	}
	return uuid.Must(uuid.NewV7()).String(), nil
}

// lastingCause is [lastingid.Cause], or the flow that starts another.
func lastingCause(ctx context.Context, aggregateID string, now time.Time) (cause string, at time.Time) {
	if former, ok := ctx.Value(callingFlowKey{}).(*flowstate.Flow); ok { // another message may end it the second time
		return former.ID, lastingid.TimeOf(former.ID)
	}
	return lastingid.Cause(ctx, aggregateID, now)
}

// replaceLost starts a flow in place of the placeholder that has its UUID, if there is one. After a restore, the answers to
// a flow's former requests can come before the event that starts the flow again.
func replaceLost(ctx context.Context, tx flowstore.Tx, def *flowstate.Definition, f flowstate.Flow, now time.Time) (inserted bool, err error) {
	if lastingid.DerivableUntil(f.ID).IsZero() {
		return false, nil
	}
	lost, err := tx.RemoveLost(ctx, &f)
	if errors.Is(err, flowstore.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	f.LooseEnds = lost.LooseEnds
	result, err := flowstate.Start(def, f, now)
	if err == nil {
		inserted, err = tx.Insert(ctx, result)
	}
	if !inserted { // the caller may still commit, and only the placeholder tells of the participants' work
		_, _ = tx.Insert(ctx, flowstate.Result{Flow: lost.Flow})
	}
	return inserted, err
}

// beginAtCause moves a new flow's BeganAt back to the event whose handler starts it, so that the handler's lag costs the
// flow no awaited event. It stops at the purge of an earlier flow with the id. The cause itself does not count,
// and neither do the events of a flow whose Done, Undone or Late starts the new one.
func beginAtCause(ctx context.Context, tx flowstore.Tx, def *flowstate.Definition, f *flowstate.Flow, now time.Time) error {
	cause, inHandler := lineage.OriginOf(ctx, f.AggregateID)
	if !inHandler || !awaitsEvents(def) {
		return nil
	}
	since := now.Add(-cause.Age)
	if !cause.Time.IsZero() && cause.Time.Before(since) {
		since = cause.Time.UTC()
	}
	free, err := tx.IDFreeSince(ctx, def.Name, f.AggregateID)
	if err != nil {
		return err
	}
	if free.After(since) {
		since = free
	}
	if since.Before(f.BeganAt) {
		f.BeganAt = since
	}
	f.Seen = []string{cause.ID}
	if former, ok := ctx.Value(callingFlowKey{}).(*flowstate.Flow); ok && former.AggregateID == f.AggregateID {
		f.Seen = append(f.Seen, former.Seen[max(len(former.Seen)-flowstate.MaxSteps, 0):]...)
	}
	return nil
}

func awaitsEvents(def *flowstate.Definition) bool {
	return slices.ContainsFunc(def.Steps, func(s flowstate.StepDefinition) bool { return len(s.Events) > 0 })
}
