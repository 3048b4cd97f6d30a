package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh/meshtype"
)

// Blocked lists the blocked aggregates of an ordered subscription, those that are blocked the longest first, from the
// failure records; any process may ask. mesh.Mesh.Blocked has the full contract.
func (l *Ledger) Blocked(ctx context.Context, subscription string) ([]meshtype.BlockedKey, error) {
	lease, _, err := l.readLease(ctx, subscription)
	if err != nil {
		return nil, err
	}
	heads := blockedHeads{}
	err = l.each(ctx, l.RecordSubject(subscription, "*"), func(msg *streamread.Message) {
		var rec meshtype.Record
		if json.Unmarshal(msg.Data, &rec) == nil && blocks(&rec) {
			heads.add(&rec)
		}
	})
	if err != nil {
		return nil, err
	}
	return heads.list(lease), nil
}

// maxLeaseReads bounds the round trips of [View.Blocked].
const maxLeaseReads = 100

// Blocked is [Mesh.Blocked] for many ordered subscriptions, from the records of a view. The numbers of followers are known for the
// first 100 subscriptions that have a blocked aggregate.
func (v *View) Blocked(ctx context.Context, ordered map[string]bool) (map[string][]meshtype.BlockedKey, error) {
	if len(ordered) == 0 {
		return nil, nil
	}
	heads := map[string]blockedHeads{}
	v.mu.Lock()
	for _, r := range v.records {
		if ordered[r.Subscription] && blocks(&r.Record) {
			if heads[r.Subscription] == nil {
				heads[r.Subscription] = blockedHeads{}
			}
			heads[r.Subscription].add(&r.Record)
		}
	}
	v.mu.Unlock()
	blocked := map[string][]meshtype.BlockedKey{}
	for i, name := range slices.Sorted(maps.Keys(heads)) {
		var lease *leaseDocument
		if i < maxLeaseReads {
			var err error
			if lease, _, err = v.ledger.readLease(ctx, name); err != nil {
				return nil, err
			}
		}
		blocked[name] = heads[name].list(lease)
	}
	return blocked, nil
}

// blocks reports whether later events of the aggregate wait for this one, if the subscription is ordered.
func blocks(r *meshtype.Record) bool {
	return r.Status == meshtype.RecordFailed && !r.Exhausted && !r.NextRetryAt.IsZero()
}

// blockedHeads has the oldest retrying record of each aggregate.
type blockedHeads map[aggregate]*meshtype.Record

type aggregate struct{ aggregateType, id string }

func (h blockedHeads) add(rec *meshtype.Record) {
	key := aggregate{rec.AggregateType, rec.AggregateID}
	if other := h[key]; other == nil || rec.CreatedAt.Before(other.CreatedAt) {
		h[key] = rec
	}
}

// list takes the numbers of followers from the lease, which may be nil.
func (h blockedHeads) list(lease *leaseDocument) []meshtype.BlockedKey {
	list := make([]meshtype.BlockedKey, 0, len(h))
	for _, rec := range h {
		b := meshtype.BlockedKey{AggregateType: rec.AggregateType, AggregateID: rec.AggregateID, Head: *rec, Since: rec.CreatedAt, NextRetryAt: rec.NextRetryAt, Followers: -1}
		if lease != nil && !lease.Released {
			if n, known := lease.Waiting[rec.EventID]; known {
				b.Followers = n
			}
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(a, b meshtype.BlockedKey) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.AggregateType, b.AggregateType), cmp.Compare(a.AggregateID, b.AggregateID))
	})
	return list
}
