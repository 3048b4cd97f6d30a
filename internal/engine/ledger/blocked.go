package ledger

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/streamread"
)

// Blocked lists the blocked aggregates of an ordered subscription, longest blocked first. See outbox.Operator.Blocked.
func (l *Ledger) Blocked(ctx context.Context, subscription string) ([]meshtype.BlockedKey, error) {
	heads := BlockedHeads{}
	err := l.each(ctx, l.RecordSubject(subscription, "*"), func(msg *streamread.Message) {
		var rec meshtype.Record
		if json.Unmarshal(msg.Data, &rec) == nil && Blocks(&rec) {
			heads.Add(&rec)
		}
	})
	if err != nil {
		return nil, err
	}
	return heads.List(), nil
}

// Blocks reports whether later events of the aggregate wait for this one, if the subscription is ordered.
func Blocks(r *meshtype.Record) bool {
	return r.Status == meshtype.RecordFailed && !r.Exhausted && !r.NextRetryAt.IsZero()
}

// BlockedHeads maps each aggregate to its oldest retrying event, which blocks the later ones.
type BlockedHeads map[aggregate]*meshtype.Record

type aggregate struct{ aggregateType, id string }

// Add keeps the record if it is its aggregate's oldest.
func (h BlockedHeads) Add(rec *meshtype.Record) {
	key := aggregate{rec.AggregateType, rec.AggregateID}
	if other := h[key]; other == nil || rec.CreatedAt.Before(other.CreatedAt) {
		h[key] = rec
	}
}

// List returns the blocked aggregates, longest blocked first.
func (h BlockedHeads) List() []meshtype.BlockedKey {
	list := make([]meshtype.BlockedKey, 0, len(h))
	for _, rec := range h {
		list = append(list, meshtype.BlockedKey{AggregateType: rec.AggregateType, AggregateID: rec.AggregateID, Head: *rec, Since: rec.CreatedAt, NextRetryAt: rec.NextRetryAt})
	}
	slices.SortFunc(list, func(a, b meshtype.BlockedKey) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.AggregateType, b.AggregateType), cmp.Compare(a.AggregateID, b.AggregateID))
	})
	return list
}
