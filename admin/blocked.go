package admin

import (
	"context"

	"jetmesh/internal/engine/sibling"
)

// readBlocked follows the reading of subscriptions and endpoints.
func (l *lookout) readBlocked(ctx context.Context, seen *sight) error {
	ordered := map[string]bool{}
	for i := range seen.subscriptions {
		if d := seen.subscriptions[i].Durable; d != nil && d.Ordered {
			ordered[d.Subscription] = true
		}
	}
	for i := range seen.endpoints {
		if seen.endpoints[i].Ordered {
			ordered[seen.endpoints[i].Subscription] = true
		}
	}
	blocked, err := l.Mesh.Engine(sibling.Only).BlockedIn(ctx, l.Failures, ordered)
	if err == nil {
		seen.blocked = blocked
	}
	return err
}
