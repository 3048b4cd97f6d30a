package consume

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/natsx/roster"
)

// A poolShare is the part of a connection pool that handlers without a Concurrency may hold together. Only a delivery
// waits for it, before its attempt. So a running handler that needs a second connection cannot wait for itself.
type poolShare struct {
	pool        any
	connections int
	reserved    int // by the members with a Concurrency
	members     []*shareMember
	connecting  []handlerdb.Database // have their turn, and wait for the pool

	waiting, running []*shareTurn  // the oldest first
	clock            time.Duration // the front of the queue, where a party that was idle joins

	lastHolder roster.ConnectionHolder // of the call that ended last
	lastEnded  time.Time
}

// A shareMember is one subscription's use of a [poolShare].
type shareMember struct {
	share    *poolShare
	name     string // of the subscription; "" for a guest
	reserved int    // if positive, the member takes no turns
	left     bool
	guest    bool // see [ShareGuest]

	slots  int       // how many calls it can have, if the share has set that
	fullAt time.Time // when a call last ended while all slots had a turn

	turns        int // that wait or run
	waiting      []*shareTurn
	slow, others party // the calls of its slow or failing tenants, and the rest

	trust    int      // that the next call of others is quick; see fullTrust
	slowness slowness // of its calls without a tenant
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
		pool, connections := capacity(db)
		if connections == 0 {
			continue
		}
		if byPool[pool] == nil {
			share := cmp.Or(shares.byPool[pool], &poolShare{pool: pool, connections: connections})
			shares.byPool[pool] = share
			m := &shareMember{share: share, name: s.Name}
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
	for _, m := range s.members {
		m.slots = calls
	}
	s.Concurrency = calls
	if s.Batches != nil {
		s.Batches.Calls = calls
		s.Concurrency *= s.Batches.Size
	}
}

// competes reports whether a connection may be kept for the member.
func (m *shareMember) competes() bool { return m.reserved == 0 && !m.left && !m.guest }

func (m *shareMember) competesWith(other *shareMember) bool { return other != m && other.competes() }

// held is as of the last [poolShare.countLocked].
func (m *shareMember) held() int { return m.slow.held + m.others.held }

func (p *poolShare) sizeLocked() int { return threeQuarters(p.connections - p.reserved) }

// updateLocked hands out the free connections. A member that has left stays until its hung handlers have returned.
func (p *poolShare) updateLocked() {
	p.members = slices.DeleteFunc(p.members, func(m *shareMember) bool { return m.left && m.turns == 0 })
	if len(p.members) == 0 && shares.byPool[p.pool] == p {
		delete(shares.byPool, p.pool)
	}
	p.grantLocked()
}

func (p *poolShare) change(fn func()) {
	shares.Lock()
	defer shares.Unlock()
	fn()
	p.updateLocked()
}

// reviewShares hands out the connections that a tenant may have since it has recovered, or since a call was abandoned.
func (s *Subscription) reviewShares() {
	shares.Lock()
	defer shares.Unlock()
	for _, m := range s.members {
		m.share.updateLocked()
	}
}

// gated returns the database from which a delivery gets its connection, or nil if its handler needs none.
func (s *Subscription) gated(r Route, c caller) handlerdb.Database {
	m := s.members[r]
	if m == nil {
		return s.Databases[r]
	}
	if s.FairBy == "" {
		c.tenant = nil
	}
	return gatedDatabase{s.Databases[r], m, c}
}

// A gatedDatabase gives out connections within a [poolShare].
type gatedDatabase struct {
	handlerdb.Database
	member *shareMember
	caller caller
}

func (db gatedDatabase) Acquire(ctx context.Context) handlerdb.Connection {
	p, t := db.member.share, db.member.await(ctx, db.caller)
	if t == nil {
		return noConnection{}
	}
	p.change(func() { p.connecting = append(p.connecting, db.Database) })
	defer p.change(func() { removeFirst(&p.connecting, db.Database) })
	return gatedConnection{db.Database.Acquire(ctx), t}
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
	handlerdb.Connection
	turn *shareTurn
}

func (c gatedConnection) Attach(ctx context.Context) context.Context {
	shares.Lock()
	c.turn.beginLocked()
	shares.Unlock()
	return c.Connection.Attach(ctx)
}

func (c gatedConnection) Release() {
	defer c.turn.member.share.change(c.turn.endLocked)
	c.Connection.Release()
}

// noConnection is the result of a cancelled wait, after which no handler runs.
type noConnection struct{}

func (noConnection) Attach(ctx context.Context) context.Context { return ctx }
func (noConnection) Release()                                   {}
