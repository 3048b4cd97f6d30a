package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

const opRedeliver = "redeliver"

// Redeliver sends an event of this outbox to the queue of one webhook endpoint again, whatever its result there was. The event's row and its
// owner are not affected. The redelivery supersedes the queue's pending retries of the event. For the queue it counts as a
// replay, and keeps its retry count; see [Action].ResetRetries.
//
// It returns [store.ErrNotFound] if the outbox has no such event. It returns a [StateError] if the queue does not get
// the consumer's events, if the payload was erased or purged, or if a replay to the queue is in progress. It returns
// [mesh.ErrConflict] if the endpoint or another operator changed the event's record meanwhile.
func (o Operator) Redeliver(ctx context.Context, queue, id string, a Action) error {
	refuse := func(status, reason string) error {
		return &StateError{Op: opRedeliver, EventID: id, Status: status, Reason: reason}
	}
	checked, err := o.checkIfReadable(ctx)
	if err != nil {
		return err
	}
	row, _, err := o.schema().Get(ctx, o.db(), id)
	if err != nil {
		return err
	}
	s, err := engine.Of(o.Mesh).Registry.Destination(ctx, queue)
	switch {
	case err != nil:
		return fmt.Errorf("outbox: redeliver event %s: %w", id, err)
	case s.Queue == nil || !slices.Contains(s.Consumers, row.Consumer):
		return refuse("", fmt.Sprintf("%s is no webhook endpoint that gets the events of %s", queue, row.Consumer))
	case row.ContentType == mesh.ErasedContentType:
		return refuse("", "its payload was erased")
	case row.Purged():
		return refuse("", "its payload was purged")
	}
	state, err := o.schema().State(ctx, o.DB)
	if err != nil {
		return err
	}
	rec, revision, err := engine.Of(o.Mesh).Ledger.Record(ctx, queue, id)
	if err != nil {
		return err
	}
	retries, err := o.retriesAt(ctx, queue, 0)
	if err != nil {
		return err
	}
	if _, err := o.schema().readCopies(ctx, o.db(), &row); err != nil {
		return err
	}
	now := o.Mesh.Now()
	// A queue's generations are independent of the row's.
	row.Source = state.Source
	row.Sequence = row.Seq
	row.Generation = 0
	next := cmp.Or(rec, firstRecord(&row.Event, queue, 0, retries, now))
	// An interrupted job repeats its call; the failure record makes a second message harmless.
	resumed := rec != nil && a.ID != "" && rec.DecisionID == a.ID
	if !resumed {
		if next.Status == meshtype.RecordReplaying && now.Sub(next.UpdatedAt) < replayInterruptedAfter {
			return refuse(next.Status, "")
		}
		next = nextRecord(OpReplay, *next, 0, a, now)
		if err := checked.decideAt(ctx, &s, next, revision); err != nil {
			return fmt.Errorf("outbox: redeliver event %s: %w", id, err)
		}
	}
	if err := checked.publishReplay(ctx, &s, row.Event, next); err != nil {
		return fmt.Errorf("outbox: redeliver event %s: %w", id, err)
	}
	return nil
}
