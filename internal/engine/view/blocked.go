package view

import (
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
)

// Blocked is outbox.Operator.Blocked for many ordered subscriptions, from the records of a view.
func (v *View) Blocked(ordered map[string]bool) map[string][]meshtype.BlockedKey {
	if len(ordered) == 0 {
		return nil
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
	for name, h := range heads {
		blocked[name] = h.List()
	}
	return blocked
}
