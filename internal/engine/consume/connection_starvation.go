package consume

import (
	"sync"
	"time"

	"jetmesh/internal/jsx/roster"
)

const (
	reportStarvationAfter = 5 * time.Second // a longer wait for a connection is reported to operators
	starvedWarnInterval   = time.Minute
	starvationEndsAfter   = 2 * time.Second // the pool counts as healthy again once no event has waited for this long
)

// A starvation is a period in which a runner's handlers wait for a database connection and get none.
type starvation struct {
	mu                  sync.Mutex
	since, seen, warned time.Time
}

// noteStarvation records that a delivery has been waiting for a connection since began.
func (r *runner) noteStarvation(began time.Time) {
	s, now := &r.starvation, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.seen) > starvationEndsAfter {
		s.since = began
	}
	s.seen = now
	if waited := now.Sub(began); waited >= reportStarvationAfter && now.Sub(s.warned) >= starvedWarnInterval {
		s.warned = now
		r.log.Warn().Dur("waited", waited).Int("concurrency", r.sub.Concurrency).
			Msg("Once handlers are waiting for a database connection: enlarge the pool, or find what holds its connections")
	}
}

// gotConnection records that a waiting delivery got its connection.
func (s *starvation) gotConnection() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.since = time.Now()
}

// starved lists the subscriptions whose handlers have got no connection for a while.
func (pool *Pool) starved() (list []roster.Starved) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, r := range pool.runners {
		s := &r.starvation
		s.mu.Lock()
		if time.Since(s.seen) <= starvationEndsAfter && s.seen.Sub(s.since) >= reportStarvationAfter {
			list = append(list, roster.Starved{Subscription: r.sub.Name, Since: s.since.UTC()})
		}
		s.mu.Unlock()
	}
	return list
}
