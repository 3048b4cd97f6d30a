package snapshot

import "context"

// readBlocked reads the blocked aggregates of ordered subscriptions. It must run after the subscriptions and endpoints
// were read.
func (l *Cache) readBlocked(ctx context.Context, seen *Snapshot) error {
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
	blocked, err := l.deps.Failures.Blocked(ctx, ordered)
	if err == nil {
		seen.Blocked = blocked
	}
	return err
}
