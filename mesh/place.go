package mesh

import (
	"context"
	"errors"
)

// Place claims the names and consumers of subscriptions and makes their durables, without running a handler. From then on the
// server keeps their place. Durables that exist stay as they are.
func (m *Mesh) Place(ctx context.Context, subs ...Subscription) error {
	merged, err := merge(subs)
	if err != nil {
		return err
	}
	stream, err := m.Events(ctx)
	if err != nil {
		return err
	}
	for _, s := range merged {
		if _, err := (&runner{m: m, sub: s, log: m.log}).settle(ctx, stream); err != nil && !errors.Is(err, errOutdated) {
			return err
		}
	}
	return nil
}
