package consume

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// A free connection of a [poolShare] goes to the waiting party that has lately held connections for the least time.
// Each subscriber is a party, and its slow tenants are another, whether their calls fail or not. Its slots have already
// put its tenants in turn.
//
// No call is interrupted, so three bounds keep room for the parties that come later:
//
//   - Failing tenants together get half of the share. An abandoned call may never end, so it counts only against its tenant.
//   - Parties that are not known to be quick together leave one connection to a subscriber that is. Slow ones also leave
//     it to a subscriber that is untried.
//   - While a subscriber has no connection but those of its slow tenants, the last one goes to no party that has one,
//     nor to a subscriber that has all others.

const (
	// slowTurn is the length from which a call without a tenant makes its subscriber slow. It also bounds how far a party
	// falls behind in the queue, so a hang that has ended costs no long wait.
	slowTurn = 5 * time.Second
	// slowMemory times its length is how long a slow call is remembered. A handler may call out for only some events.
	slowMemory = 10
	// fullTrust is how many tenants in a row must turn slow to make their subscriber untried. The cause may then be one
	// that all its tenants share.
	fullTrust = 2
)

// A party has one place in the queue of a [poolShare].
type party struct {
	used time.Duration // the time for which it has held connections, on the share's clock
	held int
}

// A slowness remembers slow calls. It changes only under the mutex of the shares, or by a reset.
type slowness struct{ until atomic.Pointer[time.Time] }

func (s *slowness) lasts() bool {
	until := s.until.Load()
	return until != nil && time.Now().Before(*until)
}

func (s *slowness) note(took time.Duration) {
	until := time.Now().Add(slowMemory * took)
	if known := s.until.Load(); known == nil || until.After(*known) {
		s.until.Store(&until)
	}
}

func (s *slowness) reset() { s.until.Store(nil) }

func (m *shareMember) isQuick() bool   { return m.trust > 0 }
func (m *shareMember) isUntried() bool { return m.trust == 0 && m.slowness.until.Load() == nil }

// A caller is the delivery that asks for a turn. It is zero for a batch or a guest, and has no tenant without FairBy.
type caller struct {
	tenant    *tenant
	abandoned *atomic.Bool
}

// A shareTurn is one call's wait for a connection, and then its use of it.
type shareTurn struct {
	caller
	member  *shareMember
	granted chan struct{}

	began, charged time.Time // zero until its call begins: an outage makes nobody slow, and a pause nobody quick
}

func (t *shareTurn) isFailing() bool { return t.tenant != nil && t.tenant.failing.Load() }

// isApart may change during a turn, by the length of this call or of the tenant's others.
func (t *shareTurn) isApart() bool {
	return t.isFailing() || t.tenant != nil && t.tenant.slowness.lasts()
}

func (t *shareTurn) party() *party {
	if t.isApart() {
		return &t.member.slow
	}
	return &t.member.others
}

func (t *shareTurn) mayBeSlow() bool { return t.member.guest || t.isApart() || !t.member.isQuick() }
func (t *shareTurn) isUntried() bool { return !t.member.guest && !t.isApart() && t.member.isUntried() }

// await waits for a turn. It returns nil if ctx ends first.
func (m *shareMember) await(ctx context.Context, c caller) *shareTurn {
	p, t := m.share, &shareTurn{caller: c, member: m, granted: make(chan struct{})}
	p.change(t.queueLocked)
	select {
	case <-t.granted:
		return t
	case <-ctx.Done():
	}
	missed := false
	p.change(func() { missed = t.withdrawLocked() })
	if missed {
		return nil
	}
	return t
}

func (t *shareTurn) queueLocked() {
	t.member.turns++
	t.member.waiting = append(t.member.waiting, t)
	t.member.share.waiting = append(t.member.share.waiting, t)
}

// withdrawLocked reports false if the turn was granted already.
func (t *shareTurn) withdrawLocked() bool {
	waited := t.leaveQueueLocked()
	if waited {
		t.member.turns--
	}
	return waited
}

func (t *shareTurn) leaveQueueLocked() (waited bool) {
	return removeFirst(&t.member.waiting, t) && removeFirst(&t.member.share.waiting, t)
}

func (t *shareTurn) beginLocked() {
	if t.began.IsZero() { // each event of a batch begins it
		t.began = time.Now()
		t.charged = t.began
	}
}

func (t *shareTurn) endLocked() {
	now := time.Now()
	t.noteEndLocked(now)
	t.member.turns--
	removeFirst(&t.member.share.running, t)
	if t.began.IsZero() {
		return
	}
	t.chargeLocked(now)
	if m := t.member; !t.isApart() && !m.slowness.lasts() {
		m.slowness.reset()
		m.trust = fullTrust
	}
}

// chargeLocked adds the time since the last charge to the turn's party.
func (t *shareTurn) chargeLocked(now time.Time) {
	if t.began.IsZero() {
		return
	}
	m := t.member
	switch took := now.Sub(t.began); {
	case t.tenant == nil && took >= slowTurn:
		m.slowness.note(took)
		m.trust = 0
	case t.tenant != nil && took >= slowCall:
		if !t.isApart() && t.charged.Sub(t.began) < slowCall {
			m.trust = max(m.trust-1, 0)
		}
		t.tenant.slowness.note(took)
	}
	party := t.party()
	party.used = min(party.used+now.Sub(t.charged), m.share.clock+slowTurn)
	t.charged = now
}

// grantLocked hands out the free connections.
func (p *poolShare) grantLocked() {
	now := time.Now()
	for _, t := range p.running {
		t.chargeLocked(now)
	}
	for t := p.nextLocked(); t != nil; t = p.nextLocked() {
		t.party().used = p.placeOf(t.party())
		t.leaveQueueLocked()
		p.running = append(p.running, t)
		p.advanceClockLocked()
		close(t.granted)
	}
}

// advanceClockLocked moves the clock to the foremost party that has a connection. A party that a bound holds back must not
// stop it.
func (p *poolShare) advanceClockLocked() {
	least := p.clock + slowTurn
	for _, t := range p.running {
		least = min(least, p.placeOf(t.party()))
	}
	p.clock = least
}

// placeOf is never before the clock, so a party saves up no time while it is idle.
func (p *poolShare) placeOf(party *party) time.Duration { return max(party.used, p.clock) }

// nextLocked returns the turn that gets a connection now, or nil. Among equal parties, the one with fewer connections
// wins, and then the longer wait.
func (p *poolShare) nextLocked() (next *shareTurn) {
	if len(p.waiting) == 0 || len(p.running) >= p.sizeLocked() {
		return nil
	}
	use := p.countLocked()
	for _, t := range p.waiting {
		if (next == nil || p.isAhead(t.party(), next.party())) && use.admits(t) {
			next = t
		}
	}
	return next
}

func (p *poolShare) isAhead(a, b *party) bool {
	if p.placeOf(a) != p.placeOf(b) {
		return p.placeOf(a) < p.placeOf(b)
	}
	return a.held < b.held
}

// A shareUse is what the bounds need to know of a [poolShare].
type shareUse struct {
	size, held, failing, slow int             // connections
	abandoned                 map[*tenant]int // the connections of failing tenants that failing leaves out
	competitors               int
	// These say whether any subscriber has no connection, and whether such a one is quick or untried.
	anyHasNone, anyIsQuick, anyIsUntried bool
}

// countLocked also brings each party's held up to date.
func (p *poolShare) countLocked() shareUse {
	use := shareUse{size: p.sizeLocked(), held: len(p.running), abandoned: map[*tenant]int{}}
	for _, m := range p.members {
		m.slow.held = 0
		m.others.held = 0
	}
	for _, t := range p.running {
		t.party().held++
		if t.isFailing() && t.abandoned.Load() {
			use.abandoned[t.tenant]++
		} else if t.isFailing() {
			use.failing++
		}
		if t.mayBeSlow() {
			use.slow++
		}
	}
	for _, m := range p.members {
		if !m.competes() {
			continue
		}
		use.competitors++
		if m.others.held == 0 {
			use.anyHasNone = true
			use.anyIsQuick = use.anyIsQuick || m.isQuick()
			use.anyIsUntried = use.anyIsUntried || m.isUntried()
		}
	}
	return use
}

// admits applies the three bounds.
func (u shareUse) admits(t *shareTurn) bool {
	allButOne, isAlone := max(u.size-1, 1), u.competitors == 1 && t.member.competes()
	switch {
	case t.isFailing() && u.failing+u.abandoned[t.tenant] >= max(u.size/2, 1):
		return false
	case isAlone && t.member.slots > 0: // each slot has a connection, so only a free slot helps a quick tenant
		return true
	case t.mayBeSlow() && u.slow >= allButOne && (u.anyIsQuick || u.anyIsUntried && !t.isUntried()):
		return false
	case u.held == u.size-1 && u.anyHasNone:
		return t.party().held == 0 && (isAlone || t.member.held() < allButOne)
	}
	return true
}

func removeFirst[T comparable](list *[]T, value T) (found bool) {
	i := slices.Index(*list, value)
	if i >= 0 {
		*list = slices.Delete(*list, i, i+1)
	}
	return i >= 0
}
