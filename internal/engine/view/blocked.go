package view

import (
	"context"
	"maps"
	"slices"

	"jetmesh/internal/engine/ledger"
	"jetmesh/mesh/meshtype"
)

// maxLeaseReads bounds the round trips of [View.Blocked].
const maxLeaseReads = 100

// Blocked is mesh.Mesh.Blocked for many ordered subscriptions, from the records of a view. The numbers of waiting
// events are known for the first 100 subscriptions that have a blocked aggregate.
func (v *View) Blocked(ctx context.Context, ordered map[string]bool) (map[string][]meshtype.BlockedKey, error) {
	if len(ordered) == 0 {
		return nil, nil
	}
	heads := map[string]ledger.BlockedHeads{}
	v.mu.Lock()
	for _, r := range v.mirror.Data().records {
		if ordered[r.Subscription] && ledger.Blocks(&r.Record) {
			if heads[r.Subscription] == nil {
				heads[r.Subscription] = ledger.BlockedHeads{}
			}
			heads[r.Subscription].Add(&r.Record)
		}
	}
	v.mu.Unlock()
	blocked := map[string][]meshtype.BlockedKey{}
	for i, name := range slices.Sorted(maps.Keys(heads)) {
		var lease *ledger.LeaseDocument
		if i < maxLeaseReads {
			var err error
			if lease, _, err = v.ledger.ReadLease(ctx, name); err != nil {
				return nil, err
			}
		}
		blocked[name] = heads[name].List(lease)
	}
	return blocked, nil
}
