package consume

import (
	"slices"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/obs/advice"
)

// A sizedDatabase is a [handlerdb.Database] that can report the size of its connection pool.
type sizedDatabase interface {
	// Capacity returns a comparable value that identifies the pool, whatever wraps it, and the pool's maximum number of
	// connections. The maximum is 0 if it is unknown.
	Capacity() (pool any, connections int)
}

func capacity(db handlerdb.Database) (pool any, connections int) {
	if sized, ok := db.(sizedDatabase); ok {
		return sized.Capacity()
	}
	return nil, 0
}

// limitedCalls is [Subscription.calls] within the subscription's Limit.
func (s *Subscription) limitedCalls() int {
	if s.Limit.Concurrency > 0 {
		return min(s.calls(), s.Limit.Concurrency)
	}
	return s.calls()
}

// warnOfSmallPools logs a warning for each database pool that the handlers can exhaust. While the handlers hold all of
// a pool's connections, the application's other queries on that pool have to wait.
func (pool *Pool) warnOfSmallPools(subs []*Subscription) {
	type demand struct {
		connections, handlers int
		subscriptions         []string
		shared                bool
	}
	demands := map[any]demand{}
	for _, s := range subs {
		for route, db := range s.Databases {
			id, connections := capacity(db)
			d := demands[id]
			if connections == 0 || slices.Contains(d.subscriptions, s.Name) {
				continue
			}
			d.connections = connections
			d.subscriptions = append(d.subscriptions, s.Name)
			if s.members[route] != nil {
				d.shared = true
			} else {
				d.handlers += s.limitedCalls()
			}
			demands[id] = d
		}
	}
	for _, d := range demands {
		if d.shared {
			d.handlers += threeQuarters(d.connections - d.handlers)
		}
		if d.handlers >= d.connections {
			advice.SmallPool.Warn(&pool.bus.Log).Strs("subscriptions", d.subscriptions[:min(len(d.subscriptions), 10)]).Int("concurrency", d.handlers).Int("connections", d.connections).
				Msg("transactional handlers can take every connection of their pool: raise pool_max_conns above their Concurrency, or lower that")
		}
	}
}
