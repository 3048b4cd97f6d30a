package mesh

import (
	"context"
	"errors"
)

// Place claims the names and consumers of subscriptions and makes their durables, without running a handler.
// mesh.Mesh.Place has the full contract.
func (pool *Pool) Place(ctx context.Context, subs []*plan) error {
	stream, err := pool.bus.Events(ctx)
	if err != nil {
		return err
	}
	for _, s := range subs {
		if _, err := pool.runnerOf(s, pool.bus.Log).settle(ctx, stream); err != nil && !errors.Is(err, errOutdated) {
			return err
		}
	}
	return nil
}
