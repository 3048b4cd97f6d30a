package mesh

import (
	"cmp"
	"context"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh/meshtype"
)

// checkSettling refuses a user of the wrong role, who may neither store an owner's outcomes nor ack its events. Other missing rights
// are only logged: the program's other subscriptions may work, and the server's operator can grant a right while it runs.
func (pool *Pool) checkSettling(ctx context.Context, subs []*plan) error {
	rights := pool.bus.JS.Rights(ctx, pool.bus.Log)
	storing := pool.topology.Need(rights, meshtype.RoleHandler, pool.bus.Names.OutcomeSubject("*"))
	var missing error
	for _, s := range subs {
		acking := pool.topology.Need(rights, meshtype.RoleHandler, topology.Consuming(pool.bus.Names.EventsStream(), wire.DurableName(pool.bus.Names, s.kind(), s.Name))...)
		switch {
		case s.tap:
			missing = cmp.Or(missing, acking)
		case acking != nil && storing != nil:
			return acking
		default:
			missing = cmp.Or(missing, acking, storing)
		}
	}
	if missing != nil {
		bus.LogFault(pool.bus.Log, missing).Msg("the NATS user lacks a permission")
	}
	return nil
}
