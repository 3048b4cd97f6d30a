package consume

import "slices"

// A sizedDatabase is a [sibling.Database] that knows its pool.
type sizedDatabase interface {
	// Capacity returns a comparable identity of the pool, and its limit of connections. The limit is 0 if it is unknown.
	Capacity() (pool any, connections int)
}

// warnOfSmallPools warns of each pool whose connections the handlers can all hold at once. The application's requests
// on that pool then wait for as long as the handlers run.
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
			pool.bus.Log.Warn().Strs("subscriptions", d.subscriptions[:min(len(d.subscriptions), 10)]).Int("concurrency", d.handlers).Int("connections", d.connections).
				Msg("transactional handlers can take every connection of their pool: raise pool_max_conns above their Concurrency, or lower that")
		}
	}
}
