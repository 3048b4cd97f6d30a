package consume

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/engine/handlerdb"
)

// A modelPool plays calls on a poolShare, and keeps its own books of them.
type modelPool struct {
	*testing.T
	share     *poolShare
	size      int
	calls     []*modelCall
	slowCalls []slowModelCall
	quick     map[*shareMember]bool
	turned    map[*shareMember]int // tenants that have turned slow since its last quick call
	used      map[*shareMember]time.Duration
}

type modelCall struct {
	*shareTurn
	length  time.Duration
	started time.Time // zero while it waits
}

type slowModelCall struct {
	*modelCall
	until time.Time
}

// remembersSlowCall asks about a tenant, or with nil about the subscriber.
func (p *modelPool) remembersSlowCall(m *shareMember, t *tenant) bool {
	return slices.ContainsFunc(p.slowCalls, func(c slowModelCall) bool { return c.member == m && c.tenant == t && time.Now().Before(c.until) })
}

func (p *modelPool) hasSlowTenant(c *modelCall) bool {
	return c.isFailing() || c.tenant != nil && p.remembersSlowCall(c.member, c.tenant)
}

func newModelPool(t *testing.T, connections, subscribers int) *modelPool {
	p := &modelPool{
		T: t, share: &poolShare{pool: new(int), connections: connections}, size: max(connections*3/4, 1),
		turned: map[*shareMember]int{}, quick: map[*shareMember]bool{}, used: map[*shareMember]time.Duration{},
	}
	for n := range subscribers {
		p.share.members = append(p.share.members, &shareMember{share: p.share, name: fmt.Sprint("s", n)})
	}
	return p
}

func (p *modelPool) ask(m *shareMember, t *tenant, length time.Duration) {
	c := &modelCall{shareTurn: &shareTurn{caller: caller{t, new(atomic.Bool)}, member: m, granted: make(chan struct{})}, length: length}
	p.calls = append(p.calls, c)
	p.change(c.queueLocked)
}

func (p *modelPool) count(matches func(*modelCall) bool) (n int) {
	for _, c := range p.calls {
		if matches(c) {
			n++
		}
	}
	return n
}

func (p *modelPool) running(matches func(*modelCall) bool) int {
	return p.count(func(c *modelCall) bool { return !c.started.IsZero() && matches(c) })
}

func (p *modelPool) isQuick(m *shareMember) bool {
	return !m.guest && p.quick[m] && p.turned[m] < 2
}
func (p *modelPool) isSlow(c *modelCall) bool { return p.hasSlowTenant(c) || !p.isQuick(c.member) }
func anyCall(*modelCall) bool                 { return true }

// change checks the promises of the manual after a step.
func (p *modelPool) change(step func()) {
	p.share.change(step)
	var granted []*modelCall
	for _, c := range p.calls {
		if c.started.IsZero() && slices.Contains(p.share.running, c.shareTurn) {
			c.started = time.Now()
			c.beginLocked()
			granted = append(granted, c)
		}
	}
	held, allButOne := p.running(anyCall), max(p.size-1, 1)
	failing, slow := p.running((*modelCall).isFailing), p.running(p.isSlow)
	for _, c := range granted {
		hasRival := slices.ContainsFunc(p.share.members, func(m *shareMember) bool { return m != c.member && !m.guest })
		switch {
		case held > p.size:
			p.Fatalf("%d calls run in a share of %d", held, p.size)
		case c.isFailing() && failing > max(p.size/2, 1):
			p.Fatalf("failing tenants hold %d of %d", failing, p.size)
		case p.isSlow(c) && slow > allButOne && slices.ContainsFunc(p.share.members, p.isQuick):
			p.Fatalf("slow calls hold %d of %d", slow, p.size)
		case hasRival && p.running(func(o *modelCall) bool { return o.member == c.member }) > allButOne:
			p.Fatalf("%q holds all %d", c.member.name, p.size)
		}
	}
	for _, c := range p.calls {
		if !c.started.IsZero() || held == p.size {
			continue
		}
		hasNone := p.running(func(o *modelCall) bool { return o.member == c.member }) == 0
		if held == 0 || !p.isSlow(c) && (hasNone || held < p.size-1) {
			p.Fatalf("%q waits while only %d of %d are held", c.member.name, held, p.size)
		}
	}
}

// endCalls ends the calls whose time is over.
func (p *modelPool) endCalls() {
	for _, c := range p.calls {
		took := time.Since(c.started)
		if c.started.IsZero() || took < time.Second || c.tenant == nil && took < 5*time.Second {
			continue
		}
		if c.tenant == nil {
			p.quick[c.member] = false
		} else if !p.hasSlowTenant(c) {
			p.turned[c.member]++
		}
		p.slowCalls = append(p.slowCalls, slowModelCall{c, time.Now().Add(10 * took)})
	}
	p.change(func() {})
	for _, c := range slices.Clone(p.calls) {
		if !c.started.IsZero() && time.Since(c.started) >= c.length {
			p.used[c.member] += c.length
			if !p.hasSlowTenant(c) && !p.remembersSlowCall(c.member, nil) {
				p.quick[c.member] = true
				p.turned[c.member] = 0
			}
			removeFirst(&p.calls, c)
			p.change(c.endLocked)
		}
	}
}

func TestRandomCallsKeepThePromisesOfThePool(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playPools(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func playPools(t *testing.T, random *rand.Rand) {
	lengths := []time.Duration{0, 0, time.Second, 2 * time.Second, 7 * time.Second, 30 * time.Second}
	var pools []*modelPool
	tenants := map[*shareMember][]*tenant{}
	for range 3 {
		p := newModelPool(t, 1+random.IntN(12), 1+random.IntN(5))
		for _, m := range p.share.members {
			tenants[m] = []*tenant{{}, {}, {}, nil}
		}
		guest := &shareMember{share: p.share, guest: true}
		tenants[guest] = []*tenant{nil}
		p.share.members = append(p.share.members, guest)
		pools = append(pools, p)
	}
	pass := func() {
		time.Sleep(time.Second)
		for _, p := range pools {
			p.endCalls()
		}
	}
	for range 600 {
		p := pools[random.IntN(len(pools))]
		i := random.IntN(len(p.share.members))
		m := p.share.members[i]
		tenant := tenants[m][random.IntN(len(tenants[m]))]
		switch n := random.IntN(20); {
		case n < 5:
			pass()
		case n == 5 && tenant != nil:
			p.change(func() { tenant.failing.Store(!tenant.failing.Load()) })
		case n == 6 && len(p.calls) > 0:
			if c := p.calls[random.IntN(len(p.calls))]; c.started.IsZero() {
				removeFirst(&p.calls, c)
				p.change(func() { c.withdrawLocked() })
			}
		case p.count(func(c *modelCall) bool { return c.member == m }) < 6:
			p.ask(m, tenant, lengths[random.IntN(min(i+2, len(lengths)))]) // the first subscribers stay quick
		}
	}
	for _, p := range pools {
		for len(p.calls) > 0 {
			pass()
		}
		for _, m := range p.share.members {
			m.left = true
		}
		p.change(func() {})
		if left := len(p.share.members) + len(p.share.waiting) + len(p.share.running); left > 0 {
			t.Errorf("%d members and turns are left", left)
		}
	}
}

func TestSubscribersWithBacklogsGetEqualTime(t *testing.T) {
	t.Parallel()
	for _, connections := range []int{2, 4, 12} {
		synctest.Test(t, func(t *testing.T) {
			const tick = 100 * time.Millisecond
			lengths := []time.Duration{tick, 3 * tick, time.Second, 2 * time.Second, 4 * time.Second}
			p := newModelPool(t, connections, len(lengths))
			for range 3000 {
				for i, m := range p.share.members {
					for p.count(func(c *modelCall) bool { return c.member == m }) < 6 {
						p.ask(m, nil, lengths[i])
					}
				}
				time.Sleep(tick)
				p.endCalls()
			}
			even := 3000 * tick * time.Duration(p.size) / time.Duration(len(lengths))
			for m, used := range p.used {
				if used < even*3/4 || used > even*5/4 || len(p.used) < len(lengths) {
					t.Errorf("on a pool of %d, %s has held connections for %s, want about %s", connections, m.name, used, even)
				}
			}
		})
	}
}

// askAtOnce asks for a turn outside the model's books.
func (p *modelPool) askAtOnce(m *shareMember, t *tenant) (turn *shareTurn, granted bool) {
	turn = &shareTurn{caller: caller{t, new(atomic.Bool)}, member: m, granted: make(chan struct{})}
	p.share.change(turn.queueLocked)
	return turn, slices.Contains(p.share.running, turn)
}

func failingTenant() *tenant {
	t := new(tenant)
	t.failing.Store(true)
	return t
}

func TestAbandonedCallHoldsBackOnlyItsOwnTenant(t *testing.T) {
	t.Parallel()
	p := newModelPool(t, 4, 1)
	m, hanging := p.share.members[0], failingTenant()
	first, _ := p.askAtOnce(m, hanging)
	p.share.change(func() { first.abandoned.Store(true) })
	if _, granted := p.askAtOnce(m, hanging); granted {
		t.Error("the hanging tenant has got a second connection")
	}
	if _, granted := p.askAtOnce(m, failingTenant()); !granted {
		t.Error("another failing tenant gets no turn, so it cannot recover")
	}
}

func TestLoneSubscribersHealthyTenantGetsTheLastConnection(t *testing.T) {
	t.Parallel()
	p := newModelPool(t, 3, 1)
	p.askAtOnce(p.share.members[0], failingTenant())
	if _, granted := p.askAtOnce(p.share.members[0], new(tenant)); !granted {
		t.Error("the healthy tenant waits beside a free connection")
	}
}

func TestLoneSubscribersSlowTenantFillsItsSlots(t *testing.T) {
	t.Parallel()
	p := newModelPool(t, 4, 0)
	_, m := runnerOn(p.share, "a")
	slow := new(tenant)
	slow.slowness.note(time.Hour)
	for n := range 3 {
		if _, granted := p.askAtOnce(m, slow); !granted {
			t.Errorf("call %d waits beside a connection that no other slot can use", n)
		}
	}
}

func TestOneSlowTenantLeavesItsSubscriberQuickButSeveralDoNot(t *testing.T) {
	t.Parallel()
	for _, slowTenants := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			p := newModelPool(t, 4, 2)
			m, rival := p.share.members[0], p.share.members[1]
			guest := &shareMember{share: p.share, guest: true}
			p.share.members = append(p.share.members, guest)
			call := func(m *shareMember, t *tenant, length time.Duration) {
				turn, _ := p.askAtOnce(m, t)
				p.share.change(turn.beginLocked)
				time.Sleep(length)
				p.share.change(turn.endLocked)
			}
			call(rival, nil, 0)
			call(m, new(tenant), 0)
			for range slowTenants {
				call(m, new(tenant), 30*time.Second)
			}
			p.askAtOnce(guest, nil)
			p.askAtOnce(guest, nil)
			if _, granted := p.askAtOnce(m, new(tenant)); granted != (slowTenants == 1) {
				t.Errorf("after %d slow tenants, another gets the connection for quick calls: %t", slowTenants, granted)
			}
		})
	}
}

type idleDatabase struct{ handlerdb.Database }

func (idleDatabase) Acquire(context.Context) handlerdb.Connection { return noConnection{} }

// A delivery gives its connection back unused after a pause, a skip, or a wait that has ended as its turn came.
func TestOnlyACallShowsThatASubscriberIsQuick(t *testing.T) {
	t.Parallel()
	for _, calls := range []bool{true, false} {
		p := newModelPool(t, 4, 2)
		m := p.share.members[0]
		conn := gatedDatabase{Database: idleDatabase{}, member: m}.Acquire(t.Context())
		if calls {
			conn.Attach(t.Context())
		}
		conn.Release()
		guest := &shareMember{share: p.share, guest: true}
		p.share.members = append(p.share.members, guest)
		rival, _ := p.askAtOnce(p.share.members[1], nil)
		p.share.change(rival.beginLocked)
		p.share.change(rival.endLocked)
		p.askAtOnce(guest, nil)
		p.askAtOnce(guest, nil)
		if _, granted := p.askAtOnce(m, nil); granted != calls {
			t.Errorf("its handler was called: %t, but it gets the connection for quick calls: %t", calls, granted)
		}
	}
}
