package consume

import (
	"slices"

	"jetmesh/internal/obs/advice"
)

// A sizedDatabase is a [sibling.Database] that can report the size of its connection pool.
type sizedDatabase interface {
	// Capacity returns a comparable value that identifies the pool, and the pool's maximum number of connections. The
	// maximum is 0 if it is unknown.
	Capacity() (pool any, connections int)
}

// warnOfSmallPools logs a warning for each database pool that the handlers can exhaust. While the handlers hold all of
// a pool's connections, the application's other queries on that pool have to wait.
func (pool *Pool) warnOfSmallPools(subs []*Subscription) {
	type demand struct {
		connections, handlers int
		subscriptions         []string
	}
	demands := map[any]demand{}
	for _, s := range subs {
		calls := s.calls()
		if s.Limit.Concurrency > 0 {
			calls = min(calls, s.Limit.Concurrency)
		}
		for _, db := range s.Databases {
			sized, ok := db.(sizedDatabase)
			if !ok {
				continue
			}
			id, connections := sized.Capacity()
			if d := demands[id]; connections > 0 && !slices.Contains(d.subscriptions, s.Name) {
				demands[id] = demand{connections, d.handlers + calls, append(d.subscriptions, s.Name)}
			}
		}
	}
	for _, d := range demands {
		if d.handlers >= d.connections {
			advice.SmallPool.Warn(&pool.bus.Log).Strs("subscriptions", d.subscriptions[:min(len(d.subscriptions), 10)]).Int("concurrency", d.handlers).Int("connections", d.connections).
				Msg("transactional handlers can take every connection of their pool: raise pool_max_conns above their Concurrency, or lower that")
		}
	}
}
