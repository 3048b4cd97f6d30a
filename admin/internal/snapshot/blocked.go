package snapshot

import (
	"context"

	"jetmesh/internal/engine/sibling"
)

// readBlocked follows the reading of subscriptions and endpoints.
func (l *Lookout) readBlocked(ctx context.Context, seen *Sight) error {
	ordered := map[string]bool{}
	for i := range seen.Subscriptions {
		if d := seen.Subscriptions[i].Durable; d != nil && d.Ordered {
			ordered[d.Subscription] = true
		}
	}
	for i := range seen.Endpoints {
		if seen.Endpoints[i].Ordered {
			ordered[seen.Endpoints[i].Subscription] = true
		}
	}
	blocked, err := l.deps.Mesh.Engine(sibling.Only).BlockedIn(ctx, l.deps.Failures, ordered)
	if err == nil {
		seen.Blocked = blocked
	}
	return err
}
