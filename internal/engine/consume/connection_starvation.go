package consume

import (
	"sync"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/natsx/roster"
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
	outageSeen          time.Time
	excused             time.Time // when a delivery last waited because of its subscription's own slow calls
}

// noteStarvation records that a delivery has been waiting for a connection since began.
func (r *runner) noteStarvation(began time.Time) {
	s := &r.starvation
	now, excused := time.Now(), r.sub.waitsAsSlow()
	s.mu.Lock()
	defer s.mu.Unlock()
	if excused {
		s.excused = now
		return
	}
	if began.Before(s.excused) {
		began = s.excused
	}
	if now.Sub(s.seen) > starvationEndsAfter {
		s.since = began
	}
	s.seen = now
	if r.outage() != "" {
		s.outageSeen = now
	}
	waited := min(now.Sub(began), now.Sub(s.outageSeen)) // a wait during an outage says nothing about the pool
	if waited >= reportStarvationAfter && now.Sub(s.warned) >= starvedWarnInterval {
		s.warned = now
		r.log.Warn().Dur("waited", waited).Int("concurrency", r.sub.Concurrency).
			Msg("transactional handlers are waiting for a database connection: enlarge the pool, or find what holds its connections")
	}
}

// outage returns the reason why one of the subscription's databases is unreachable, or "". If there are several
// reasons, it always picks the same one.
func (r *runner) outage() (text string) {
	for route := range r.sub.Databases {
		text = max(text, r.sub.gated(route).Outage())
	}
	return bounds.Clip(text, bounds.MaxErrorText)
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
		if starved := r.starved(); starved != nil {
			list = append(list, *starved)
		}
	}
	return list
}

// starved returns nil if the handlers get their connections.
func (r *runner) starved() *roster.Starved {
	var cutOff *roster.Starved // also tells of handlers that hang in a silent connection, and wait for none
	if r.order != nil {
		cutOff = r.order.cutOff.Load()
	}
	s := &r.starvation
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.seen) > starvationEndsAfter || s.seen.Sub(s.since) < reportStarvationAfter {
		return cutOff
	}
	starved := &roster.Starved{Subscription: r.sub.Name, Since: s.since.UTC(), Outage: r.outage()}
	if starved.Outage == "" && cutOff != nil {
		starved.Outage = cutOff.Outage
	}
	return starved
}
