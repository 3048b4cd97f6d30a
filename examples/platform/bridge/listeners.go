// Package bridge takes what the mesh delivers into the domains: an event to its [Listeners], a command to the [Status] it asks for.
package bridge

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
)

// Listeners are the functions of this program that want to know of a domain's event. The bridge tells them, not the method that wrote the
// event: so each hears of it after its commit, in whatever process, and again when it is replayed. Add them before the handlers start.
type Listeners[T any] []func(ctx context.Context, tx pgx.Tx, event T) error

// Tell is the transactional handler of a bridge. The effects of all listeners in tx commit together, once for each event. If one of
// them fails, the event is retried, and all are told again.
func (l *Listeners[T]) Tell(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error {
	return l.Publish(ctx, tx, d.Data)
}

// Publish tells all listeners, until one fails.
func (l *Listeners[T]) Publish(ctx context.Context, tx pgx.Tx, event T) error {
	for _, listen := range *l {
		if err := listen(ctx, tx, event); err != nil {
			return err
		}
	}
	return nil
}
