package ledger

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// MoveRecords copies records and open decisions to another subscription, without overwriting newer records. It skips
// the records of the consumers in keeps, and returns the old keys for the caller to purge.
func (l *Ledger) MoveRecords(ctx context.Context, from, to string, keeps []string) (copied []kv.Version, err error) {
	var records, decisions []*streamread.Message
	if err := l.each(ctx, l.RecordSubject(from, "*"), func(msg *streamread.Message) { records = append(records, msg) }); err != nil {
		return nil, err
	}
	if err := l.each(ctx, l.DecisionSubject(from, "*"), func(msg *streamread.Message) { decisions = append(decisions, msg) }); err != nil {
		return nil, err
	}
	for _, msg := range records {
		var r meshtype.Record
		readable := !msg.Deleted() && json.Unmarshal(msg.Data, &r) == nil
		if slices.Contains(keeps, r.Consumer) {
			continue
		}
		copied = append(copied, kv.Version{Subject: msg.Subject, Revision: msg.Seq})
		if !readable {
			continue
		}
		r.Subscription = to
		if err := l.storeUnlessOlder(ctx, &r); err != nil && !errors.Is(err, mesh.ErrConflict) {
			return nil, err
		}
	}
	for _, msg := range decisions {
		// If some consumers stay, both subscriptions keep the decision, and a relay closes the one without a record.
		if len(keeps) == 0 {
			copied = append(copied, kv.Version{Subject: msg.Subject, Revision: msg.Seq})
		}
		var d storedDecisions
		if json.Unmarshal(msg.Data, &d) != nil || cmp.Or(d.Batch, d.EventID) == "" {
			continue
		}
		d.Subscription = to
		if err := l.openDecision(ctx, d); err != nil {
			return nil, err
		}
	}
	return copied, nil
}

// storeUnlessOlder replaces the record that a subscription still has from an earlier time as the event's owner.
func (l *Ledger) storeUnlessOlder(ctx context.Context, r *meshtype.Record) error {
	if _, err := l.Store(ctx, r, 0); !errors.Is(err, mesh.ErrConflict) {
		return err
	}
	stored, revision, err := l.Record(ctx, r.Subscription, r.EventID)
	if errors.Is(err, meshtype.ErrUnreadable) {
		return nil
	}
	if err != nil || stored != nil && cmp.Or(cmp.Compare(r.Generation, stored.Generation), r.UpdatedAt.Compare(stored.UpdatedAt)) <= 0 {
		return err
	}
	_, err = l.Store(ctx, r, revision)
	return err
}
