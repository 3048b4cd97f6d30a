package flow

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/compat"
	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
)

// callingFlowKey marks the context of Done, Undone and Late with their flow.
type callingFlowKey struct{}

// beginAtCause moves a new flow's BeganAt back to the event whose handler starts it, so that the handler's lag costs the
// flow no awaited event. It stops at the purge of an earlier flow with the id. The cause itself does not count,
// and neither do the events of a flow whose Done, Undone or Late starts the new one.
func beginAtCause(ctx context.Context, tx flowstore.Tx, def *flowstate.Definition, f *flowstate.Flow, now time.Time) error {
	cause, inHandler := lineage.OriginOf(ctx, f.AggregateID)
	if !inHandler || !awaitsEvents(def) || compat.FlowStartTime.Old() {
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
