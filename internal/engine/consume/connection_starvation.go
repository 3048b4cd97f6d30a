package consume

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/message/bounds"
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

// waitsAsSlow reports whether a subscription waits for turns because its own calls are slow, or may be. That is no fault
// of the pool.
func (s *Subscription) waitsAsSlow() bool {
	shares.Lock()
	defer shares.Unlock()
	for _, m := range s.members {
		if len(m.share.connecting) > 0 {
			continue
		}
		if waiting := len(m.waiting); waiting > 0 && (m.turns > waiting || slices.ContainsFunc(m.waiting, (*shareTurn).mayBeSlow)) {
			return true
		}
	}
	return false
}

// connectionHolders lists who holds the shared connections for which the runner's events wait. It returns nil if none
// waits, or only for a moment. Events also wait for the pool if it has set the number of their slots, and all are busy.
// But the pool is not at fault if the subscription holds all of it with calls that hang or fail.
func (r *runner) connectionHolders(load *roster.Load) roster.ConnectionHolders {
	waited, busy := r.starvation.hasWaitedLately(), load.IsHigh()
	wasteful := r.load.wastesSlots(load.Slots)
	isOther := func(h roster.ConnectionHolder) bool { return h.Subscription != r.sub.Name }
	shares.Lock()
	defer shares.Unlock()
	for _, m := range r.sub.members {
		if waited && len(m.waiting) > 0 || busy && m.wasFullLately() {
			if holders := m.share.holdersLocked(); !wasteful || slices.ContainsFunc(holders, isOther) {
				return holders
			}
		}
	}
	return nil
}

// noteEndLocked remembers what held until a call ended. A slot has no turn from then until its next event has come, and a
// report that falls into this gap must not conclude that the pool has room.
func (t *shareTurn) noteEndLocked(now time.Time) {
	m := t.member
	if m.isFull() {
		m.fullAt = now
	}
	if !t.began.IsZero() {
		m.share.lastHolder = t.holder()
		m.share.lastEnded = now
	}
}

func (m *shareMember) isFull() bool { return m.slots > 0 && m.turns >= m.slots }

func (m *shareMember) wasFullLately() bool {
	return m.isFull() || time.Since(m.fullAt) <= starvationEndsAfter
}

func (t *shareTurn) holder() roster.ConnectionHolder {
	return roster.ConnectionHolder{Subscription: t.member.name, Failing: t.isFailing()}
}

// holdersLocked names the last holder while all connections are changing hands.
func (p *poolShare) holdersLocked() (list roster.ConnectionHolders) {
	held := map[roster.ConnectionHolder]int{}
	for _, t := range p.running {
		if !t.began.IsZero() {
			held[t.holder()]++
		}
	}
	if len(held) == 0 && time.Since(p.lastEnded) <= starvationEndsAfter {
		held[p.lastHolder] = 1
	}
	for holder, n := range held {
		holder.Connections = n
		list = append(list, holder)
	}
	slices.SortFunc(list, func(a, b roster.ConnectionHolder) int {
		return cmp.Or(b.Connections-a.Connections, cmp.Compare(a.Subscription, b.Subscription))
	})
	return list[:min(len(list), roster.MaxConnectionHolders)]
}

func (s *starvation) hasWaitedLately() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(time.Since(s.seen), time.Since(s.excused)) <= starvationEndsAfter
}

// outage returns the reason why one of the subscription's databases is unreachable, or "". If there are several
// reasons, it always picks the same one.
func (r *runner) outage() (text string) {
	for route := range r.sub.Databases {
		text = max(text, r.sub.gated(route, caller{}).Outage())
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
	s := &r.starvation
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.seen) > starvationEndsAfter || s.seen.Sub(s.since) < reportStarvationAfter {
		return nil
	}
	return &roster.Starved{Subscription: r.sub.Name, Since: s.since.UTC(), Outage: r.outage()}
}
