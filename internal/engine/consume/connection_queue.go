package consume

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

// A free connection of a [poolShare] goes to the waiting party that has lately held connections for the least time.
// Each subscriber is a party, and its failing tenants are another. Its slots have already put its tenants in turn.
//
// No call is interrupted, so three bounds keep room for the parties that come later:
//
//   - Failing tenants together get half of the share. An abandoned call may never end, so it counts only against its tenant.
//   - Parties that are not known to be quick together leave one connection to a subscriber that is. Slow ones also leave
//     it to a subscriber that has had no call yet.
//   - While a subscriber has no connection but those of its failing tenants, the last one goes to no party that has one,
//     nor to a subscriber that has all others.

const (
	// slowTurn is the length from which a call makes its party slow. It also bounds how far a party falls behind in the
	// queue, so a hang that has ended costs no long wait.
	slowTurn = 5 * time.Second
	// slowMemory times its length is how long a slow call is remembered. A handler may call out for only some events.
	slowMemory = 10
)

// A party has one place in the queue of a [poolShare].
type party struct {
	used      time.Duration // the time for which it has held connections, on the share's clock
	held      int
	quick     bool                  // it has ended a quick call since all of slowUntil
	wasQuick  bool                  // at any time
	slowUntil map[*tenant]time.Time // by the tenant of the slow call, which may be nil
}

func (p *party) isUntried() bool { return !p.quick && len(p.slowUntil) == 0 }

func (p *party) forgetSlowCalls(now time.Time) {
	maps.DeleteFunc(p.slowUntil, func(_ *tenant, until time.Time) bool { return !now.Before(until) })
}

// forgetFailing forgets the slow calls of the tenants that have turned out to be failing, and so have left the party.
func (p *party) forgetFailing(now time.Time) {
	known := len(p.slowUntil)
	maps.DeleteFunc(p.slowUntil, func(t *tenant, until time.Time) bool { return t != nil && t.failing.Load() && now.Before(until) })
	if len(p.slowUntil) < known {
		p.forgetSlowCalls(now)
		p.quick = p.wasQuick && len(p.slowUntil) == 0
	}
}

// A caller is the delivery that asks for a turn. It is zero for a batch or a guest.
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

// party may change during a turn, because the tenant's other calls end.
func (t *shareTurn) party() *party {
	if t.isFailing() {
		return &t.member.failing
	}
	return &t.member.others
}

func (t *shareTurn) mayBeSlow() bool { return t.member.guest || t.isFailing() || !t.party().quick }
func (t *shareTurn) isUntried() bool {
	return !t.member.guest && !t.isFailing() && t.party().isUntried()
}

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
	party := t.party()
	party.forgetSlowCalls(now)
	party.quick = len(party.slowUntil) == 0
	party.wasQuick = party.wasQuick || party.quick
}

// chargeLocked adds the time since the last charge to the turn's party.
func (t *shareTurn) chargeLocked(now time.Time) {
	if t.began.IsZero() {
		return
	}
	party, took := t.party(), now.Sub(t.began)
	party.used = min(party.used+now.Sub(t.charged), t.member.share.clock+slowTurn)
	t.charged = now
	if until := now.Add(slowMemory * took); took >= slowTurn && until.After(party.slowUntil[t.tenant]) {
		if party.slowUntil == nil {
			party.slowUntil = map[*tenant]time.Time{}
		}
		party.slowUntil[t.tenant] = until
		party.quick = false
	}
}

// grantLocked hands out the free connections.
func (p *poolShare) grantLocked() {
	now := time.Now()
	for _, t := range p.running {
		t.chargeLocked(now)
	}
	for _, m := range p.members {
		m.others.forgetFailing(now)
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
		m.failing.held = 0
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
			use.anyIsQuick = use.anyIsQuick || m.others.quick
			use.anyIsUntried = use.anyIsUntried || m.others.isUntried()
		}
	}
	return use
}

// admits applies the three bounds.
func (u shareUse) admits(t *shareTurn) bool {
	allButOne := max(u.size-1, 1)
	switch {
	case t.isFailing() && u.failing+u.abandoned[t.tenant] >= max(u.size/2, 1):
		return false
	case t.mayBeSlow() && u.slow >= allButOne && (u.anyIsQuick || u.anyIsUntried && !t.isUntried()):
		return false
	case u.held == u.size-1 && u.anyHasNone:
		isAlone := u.competitors == 1 && t.member.competes()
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
