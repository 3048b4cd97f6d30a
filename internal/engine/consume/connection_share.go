package consume

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/engine/sibling"
)

// A poolShare is the part of a connection pool that handlers without a Concurrency may hold together. Only a delivery
// waits for it, before its attempt. So a running handler that needs a second connection cannot wait for itself.
type poolShare struct {
	pool        any
	connections int
	reserved    int // by the members with a Concurrency
	held        int
	members     []*shareMember
	turns       uint64
	connecting  []sibling.Database // have their turn, and wait for the pool
}

// A shareMember is one subscription's use of a [poolShare].
type shareMember struct {
	share    *poolShare
	reserved int // if positive, the member takes no turns
	held     int
	waiting  []chan struct{}
	lastTurn uint64
	left     bool
	guest    bool // see [ShareGuest]

	ended        pace      // by the turns that have ended
	movedAt      time.Time // when it last ended a turn, or began its only one
	doubtedUntil time.Time // until then, a quick turn does not make up for a slow one
	keptSince    time.Time // see keepPlaceLocked
}

// shares belongs to the process, because several meshes may use one pool. Its mutex guards all shares and members.
var shares = struct {
	sync.Mutex
	byPool map[any]*poolShare
}{byPool: map[any]*poolShare{}}

func threeQuarters(n int) int { return max(n*3/4, 1) }

// sharePools makes the subscriptions members of their pools' shares, and lowers each default Concurrency to fit.
func sharePools(subs []*Subscription) (leave func()) {
	shares.Lock()
	defer shares.Unlock()
	var members []*shareMember
	for _, s := range subs {
		members = append(members, s.joinSharesLocked()...)
	}
	for _, s := range subs {
		s.fitSharesLocked()
	}
	return func() {
		shares.Lock()
		defer shares.Unlock()
		for _, m := range members {
			m.left = true
			m.share.reserved -= m.reserved
			m.share.updateLocked()
		}
	}
}

func (s *Subscription) joinSharesLocked() (members []*shareMember) {
	s.members = map[Route]*shareMember{}
	byPool := map[any]*shareMember{}
	for route, db := range s.Databases {
		pool, connections := capacity(db, true)
		if connections == 0 {
			continue
		}
		if byPool[pool] == nil {
			share := cmp.Or(shares.byPool[pool], &poolShare{pool: pool, connections: connections})
			shares.byPool[pool] = share
			m := &shareMember{share: share, ended: unknownPace}
			if s.SetsConcurrency {
				m.reserved = s.limitedCalls()
			}
			share.reserved += m.reserved
			share.members = append(share.members, m)
			byPool[pool] = m
			members = append(members, m)
		}
		if !s.SetsConcurrency {
			s.members[route] = byPool[pool]
		}
	}
	return members
}

// fitSharesLocked keeps a process from pulling events that another process could handle sooner.
func (s *Subscription) fitSharesLocked() {
	calls := 0
	for _, m := range s.members {
		size := m.share.sizeLocked()
		s.sharedConnections = max(s.sharedConnections, size)
		if slices.ContainsFunc(m.share.members, m.competesWith) {
			size = threeQuarters(size)
		}
		calls = max(calls, size)
	}
	if len(s.members) < len(s.Routes) || calls >= s.calls() {
		return
	}
	s.Concurrency = calls
	if s.Batches != nil {
		s.Batches.Calls = calls
		s.Concurrency *= s.Batches.Size
	}
}

func (m *shareMember) competesWith(other *shareMember) bool {
	return other != m && other.reserved == 0 && !other.left && !other.guest
}

func (p *poolShare) sizeLocked() int { return threeQuarters(p.connections - p.reserved) }

// updateLocked hands out the free connections. A member that has left stays until its hung handlers have returned.
func (p *poolShare) updateLocked() {
	p.members = slices.DeleteFunc(p.members, func(m *shareMember) bool { return m.left && m.held+len(m.waiting) == 0 })
	if len(p.members) == 0 && shares.byPool[p.pool] == p {
		delete(shares.byPool, p.pool)
	}
	for m := p.nextLocked(); m != nil; m = p.nextLocked() {
		m.beginTurnLocked()
		close(popFront(&m.waiting))
	}
}

// nextLocked returns the waiting member that holds the fewest connections, or nil if none may have one.
func (p *poolShare) nextLocked() (next *shareMember) {
	free := p.sizeLocked() - p.held
	if free <= 0 {
		return nil
	}
	for _, m := range p.members {
		isAhead := next == nil || m.held < next.held || m.held == next.held && m.lastTurn < next.lastTurn
		if len(m.waiting) > 0 && isAhead && (free > 1 || !p.keepsLastFromLocked(m)) {
			next = m
		}
	}
	return next
}

// keepsLastFromLocked reports whether the last free connection is kept for a member that has none, so that hanging calls
// do not stop that member. It is kept from m if m has one already. It is also kept if m is slower, and slower members
// have one: together they always get one.
func (p *poolShare) keepsLastFromLocked(m *shareMember) bool {
	best, worstHolder := slowPace, quickPace
	for _, other := range p.members {
		switch {
		case other.held > 0:
			worstHolder = max(worstHolder, other.pace())
		case !m.competesWith(other):
		case m.held > 0:
			return true
		default:
			best = min(best, other.pace())
		}
	}
	return best < min(m.pace(), worstHolder)
}

// A pace says how likely a member is to keep its next connection for long.
type pace int

const (
	quickPace   pace = iota
	unknownPace      // it has had no turn yet, or both slow and quick ones lately
	slowPace
)

const (
	slowTurn = 5 * time.Second
	// slowMemory times its length is how long a slow turn is remembered. A handler may call out for only some events.
	slowMemory = 10
)

func (m *shareMember) pace() pace {
	if m.guest || m.held > 0 && time.Since(m.movedAt) >= slowTurn {
		return slowPace
	}
	return m.ended
}

func (m *shareMember) beginTurnLocked() {
	if m.held == 0 {
		m.movedAt = time.Now()
	}
	m.held++
	m.share.held++
	m.share.turns++
	m.lastTurn = m.share.turns
}

func (m *shareMember) endTurnLocked(took time.Duration) {
	m.held--
	m.share.held--
	m.movedAt = time.Now()
	switch {
	case m.guest:
	case took >= slowTurn:
		m.ended = slowPace
		m.doubtedUntil = m.movedAt.Add(slowMemory * took)
	case m.movedAt.Before(m.doubtedUntil):
		m.ended = unknownPace
		m.keepPlaceLocked()
	default:
		m.ended = quickPace
	}
}

// keepPlaceLocked lets a doubted member's quick turns count as one, for up to slowTurn. It does not get the last
// connection, and would otherwise wait a Timeout for each event.
func (m *shareMember) keepPlaceLocked() {
	if m.keptSince.IsZero() {
		m.keptSince = m.movedAt
	}
	if m.movedAt.Sub(m.keptSince) < slowTurn {
		m.lastTurn = 0
	} else {
		m.keptSince = time.Time{}
	}
}

// waitsAsSlow reports whether a subscription waits for turns because its own calls are slow, or may be. That is no fault
// of the pool.
func (s *Subscription) waitsAsSlow() bool {
	shares.Lock()
	defer shares.Unlock()
	for _, m := range s.members {
		if len(m.waiting) > 0 && len(m.share.connecting) == 0 && (m.held > 0 || m.pace() != quickPace) {
			return true
		}
	}
	return false
}

// await waits for the member's turn. It reports false if ctx ends first.
func (m *shareMember) await(ctx context.Context) bool {
	turn := make(chan struct{})
	m.change(func() { m.waiting = append(m.waiting, turn) })
	select {
	case <-turn:
		return true
	case <-ctx.Done():
	}
	missed := false
	m.change(func() { missed = removeFirst(&m.waiting, turn) })
	return !missed
}

func (m *shareMember) change(fn func()) {
	shares.Lock()
	defer shares.Unlock()
	fn()
	m.share.updateLocked()
}

func removeFirst[T comparable](list *[]T, value T) (found bool) {
	i := slices.Index(*list, value)
	if i >= 0 {
		*list = slices.Delete(*list, i, i+1)
	}
	return i >= 0
}

// gated returns the database from which a delivery gets its connection, or nil if its handler needs none.
func (s *Subscription) gated(r Route) sibling.Database {
	if m := s.members[r]; m != nil {
		return gatedDatabase{s.Databases[r], m}
	}
	return s.Databases[r]
}

// A gatedDatabase gives out connections within a [poolShare].
type gatedDatabase struct {
	sibling.Database
	member *shareMember
}

func (db gatedDatabase) Acquire(ctx context.Context) sibling.Connection {
	m := db.member
	if !m.await(ctx) {
		return noConnection{}
	}
	m.change(func() { m.share.connecting = append(m.share.connecting, db.Database) })
	defer m.change(func() { removeFirst(&m.share.connecting, db.Database) })
	conn := db.Database.Acquire(ctx)
	return gatedConnection{conn, m, time.Now()}
}

// Outage also asks the handlers that have their turn, since only they notice that Postgres is down.
func (db gatedDatabase) Outage() string {
	shares.Lock()
	defer shares.Unlock()
	text := db.Database.Outage()
	for _, other := range db.member.share.connecting {
		text = max(text, other.Outage())
	}
	return text
}

type gatedConnection struct {
	sibling.Connection
	member *shareMember
	since  time.Time
}

func (c gatedConnection) Release() {
	defer c.member.change(func() { c.member.endTurnLocked(time.Since(c.since)) })
	c.Connection.Release()
}

// noConnection is the result of a cancelled wait, after which no handler runs.
type noConnection struct{}

func (noConnection) Attach(ctx context.Context) context.Context { return ctx }
func (noConnection) Release()                                   {}
