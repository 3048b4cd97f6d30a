package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"jetmesh/mesh"
)

const opRedeliver = "redeliver"

// Redeliver sends an event of this outbox to one tap once more, whatever became of it there: its row and its owner see nothing of
// it. What the tap still tries is overtaken. The event counts as replayed there, with the retries it had; see [Action].ResetRetries.
//
// The error is [ErrNotFound] where the outbox has no such event, and a [StateError] where the tap takes none of that consumer, where the
// payload is purged, or where the event is just being replayed to it.
func (o Operator) Redeliver(ctx context.Context, tap, id string, a Action) error {
	o.Schema = cmp.Or(o.Schema, DefaultSchema)
	refuse := func(status, reason string) error {
		return &StateError{Op: opRedeliver, EventID: id, Status: status, Reason: reason}
	}
	if err := checkUUID("id", id); err != nil {
		return err
	}
	row, _, err := o.Schema.Get(ctx, o.db(), id)
	if err != nil {
		return err
	}
	s, err := o.Mesh.Destination(ctx, tap)
	switch {
	case err != nil:
		return fmt.Errorf("outbox: redeliver event %s: %w", id, err)
	case s.Kind != mesh.KindTap || !s.Exists() || !slices.Contains(s.Consumers, row.Consumer):
		return refuse("", fmt.Sprintf("%s is no tap on the events of %s", tap, row.Consumer))
	case purged(row):
		return refuse("", "its payload was purged")
	}
	source, err := o.source(ctx)
	if err != nil {
		return err
	}
	rec, revision, err := o.Mesh.Record(ctx, tap, id)
	if err != nil {
		return err
	}
	retries, err := o.Mesh.Retries(ctx, tap, 0)
	if err != nil {
		return err
	}
	now := o.Mesh.Now()
	next := &mesh.Record{
		EventID: id, Subscription: tap, Source: source, Consumer: row.Consumer, EventType: row.Type, AggregateType: row.AggregateType, AggregateID: row.AggregateID,
		IdempotencyKey: row.IdempotencyKey, TraceID: row.TraceID, MaxRetries: retries, CreatedAt: now,
	}
	resumed := rec != nil && a.ID != "" && rec.DecisionID == a.ID // by a job that was interrupted: the record makes a second message harmless
	if rec != nil {
		if !resumed && rec.Status == mesh.RecordReplaying && now.Sub(rec.UpdatedAt) < deadAgain {
			return refuse(rec.Status, "")
		}
		*next = *rec
	}
	if !resumed {
		next.Generation++
		next.Starts, next.UpdatedAt = 0, now
		apply(opReplay, next, a)
		if err := o.Mesh.DecideAt(ctx, &s, next, revision); err != nil {
			return err
		}
	}
	e := row.Event
	e.Source, e.Generation, e.Failures, e.LastAttempt = source, next.Generation, 0, 0
	msg := e.Message(o.Mesh.Names.ReplayTo(&s, &e), fmt.Sprintf("%s#%s#%d", id, tap, e.Generation))
	if _, err := o.Mesh.JetStream().PublishMsg(ctx, msg); err != nil {
		return fmt.Errorf("outbox: redeliver event %s: %w", id, err)
	}
	return nil
}
