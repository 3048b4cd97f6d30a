package snapshot

import (
	"context"

	"jetmesh/internal/operator"
)

// readBlocked reads the blocked aggregates of ordered subscriptions. It must run after the subscriptions and endpoints
// were read.
func (c *Cache) readBlocked(_ context.Context, snap *Snapshot) error {
	ordered := map[string]bool{}
	for i := range snap.Subscriptions {
		if d := snap.Subscriptions[i].Durable; d != nil && d.Ordered {
			ordered[d.Subscription] = true
		}
	}
	for i := range snap.Endpoints {
		if snap.Endpoints[i].Ordered {
			ordered[snap.Endpoints[i].Subscription] = true
		}
	}
	snap.Blocked = c.deps.Failures.Blocked(ordered)
	return nil
}

// MaxHeld bounds the held aggregates in a snapshot.
const MaxHeld = 200

// readHeld reads the aggregates whose events wait behind an earlier one.
func (c *Cache) readHeld(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	return storeOnSuccess(&snap.Held)(operator.Schema(c.deps.Schema).HeldAggregates(ctx, tx, MaxHeld))
}
