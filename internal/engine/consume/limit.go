package consume

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// ValidLimit reports whether the values of a Limit are within their bounds.
func ValidLimit(l meshtype.Limit) bool {
	return l.Concurrency >= 0 && l.Rate >= 0 && l.Per >= 0 && l.Per <= bounds.MaxWait && (l.Per == 0 || l.Rate > 0)
}

// startInterval is the time between two handler starts under the Limit's rate, or 0 without a rate.
func startInterval(l meshtype.Limit) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return cmp.Or(l.Per, time.Second) / time.Duration(l.Rate)
}

const (
	limitReserveAhead  = 100 * time.Millisecond // how far ahead a process reserves handler starts under a rate
	limitRenewInterval = time.Second            // longest time between writes while events run or wait
	limitRecoveryTime  = 5 * time.Second        // time for other processes to renew their slots after an outage

	// A process keeps its concurrency slots for this many round trips to NATS before it offers them to other processes.
	// This keeps the time spent on passing slots small compared with the time spent using them.
	slotHoldRoundTrips = 10
	minSlotHoldTime    = 100 * time.Millisecond
	maxSlotHoldTime    = 5 * time.Second
)

// limitState is the document in NATS through which a subscription's processes share its Limit. They update it by
// compare-and-set. All its times use the server's clock.
type limitState struct {
	Queue     []limitParticipant `json:"queue"` // processes in line for slots; a served process goes to the end
	LastStart time.Time          `json:"lastStart,omitzero"`
}

type limitParticipant struct {
	ID      string    `json:"id"`
	Running int       `json:"running"`
	Waiting int       `json:"waiting"`
	Seen    time.Time `json:"seen"`
}

// present reports whether a process has written recently enough to keep its place in the queue.
func (u limitParticipant) present(now time.Time) bool { return now.Sub(u.Seen) < 2*limitRenewInterval }

// refund gives back a reserved handler start that was not used, unless a later start is already reserved.
func (s *limitState) refund(l meshtype.Limit, start time.Time) bool {
	if l.Rate == 0 || start.IsZero() || !s.LastStart.Equal(start) {
		return false
	}
	s.LastStart = start.Add(-startInterval(l))
	return true
}

// uncontested reports whether a process may keep using its slots: no other process waits, and the limit is not
// exceeded.
func (s *limitState) uncontested(l meshtype.Limit, me limitParticipant) bool {
	running := 0
	for _, u := range s.Queue {
		running += u.Running
		if u.ID != me.ID && u.Waiting > 0 && u.present(me.Seen) {
			return false
		}
	}
	return running <= l.Concurrency
}

// reserve records a process's demand and grants it n handler starts, the earliest at time first. It reports in changed
// whether the state must be stored.
func (s *limitState) reserve(l meshtype.Limit, me limitParticipant, lease time.Duration) (n int, first time.Time, changed bool) {
	now := me.Seen
	interval := startInterval(l)
	before := limitParticipant{Seen: now}
	place := slices.IndexFunc(s.Queue, func(u limitParticipant) bool { return u.ID == me.ID })
	if place >= 0 {
		before = s.Queue[place]
		s.Queue = slices.Delete(s.Queue, place, place+1)
	}
	if before.Waiting == 0 {
		place = len(s.Queue)
	}
	running, ahead := me.Running, 0
	for i, u := range s.Queue {
		running += u.Running
		if i < place && u.present(now) {
			ahead += u.Waiting
		}
	}
	n = me.Waiting
	first = now
	if l.Concurrency > 0 {
		n = min(n, l.Concurrency-running-ahead)
	}
	if interval > 0 {
		if s.LastStart.Sub(now) > lease { // the server's clock was set back
			s.LastStart = now
		}
		if next := s.LastStart.Add(interval); next.After(now) {
			first = next
		}
		n = min(n, int((limitReserveAhead-first.Sub(now)+interval)/interval)-ahead)
	}
	n = max(n, 0)
	if n > 0 {
		me.Running += n
		me.Waiting = me.Waiting - n
		place = len(s.Queue)
		s.LastStart = first.Add(time.Duration(n-1) * interval)
	}
	if me.Running+me.Waiting > 0 {
		s.Queue = slices.Insert(s.Queue, place, me)
	}
	return n, first, n > 0 || me.Running != before.Running || me.Waiting != before.Waiting || now.Sub(before.Seen).Abs() > min(limitRenewInterval, lease/4)
}

// A limiter enforces a subscription's [meshtype.Limit] in one runner. It reserves concurrency slots and handler start
// times in the [limitState] that all processes share.
type limiter struct {
	r  *runner
	id string
	permits

	failed      bool      // the latest request to NATS failed
	reconnects  uint64    // the connection's reconnect count at the latest response
	recoveredAt time.Time // when NATS first responded after an outage
}

// A reservation is the result of one exchange with the shared state.
type reservation struct {
	n           int       // number of handler starts granted
	first       time.Time // time of the first start, by the server's clock
	asked       time.Time
	uncontested bool
}

func newLimiter(r *runner) *limiter {
	l := &limiter{r: r, id: uuid.NewString()}
	l.wake = make(chan struct{}, 1)
	l.linger = time.AfterFunc(bounds.MaxWait, func() { trySend(l.wake, struct{}{}) })
	l.linger.Stop()
	return l
}

// run reserves slots and starts until ctx ends. It polls while events wait, because a handler's NATS user may not watch
// the bucket. An idle runner sends no requests.
func (l *limiter) run(ctx context.Context) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		l.mu.Lock()
		l.turn = time.Time{}
		l.mu.Unlock()
		me, unused := l.demand()
		l.reserve(ctx, me, unused) // if this fails, the process's slots expire after AckWait
	}()
	var again <-chan time.Time
	for served := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		case <-again:
		}
		me, unused := l.demand()
		got, err := l.reserve(ctx, me, unused)
		if err == nil {
			l.start(got)
		}
		switch {
		case err != nil && !errors.Is(err, meshtype.ErrConflict) && ctx.Err() == nil:
			l.r.logFault(err).Msg("cannot check the subscription's limit: handlers wait until the check succeeds")
			again = time.After(min(limitRenewInterval, l.r.sub.AckWait/4))
		case err == nil && got.n > 0:
			served = time.Now()
			again = time.After(0)
		case err != nil || me.Waiting > 0:
			again = time.After(min(5*time.Millisecond+time.Since(served)/8, limitReserveAhead))
		case me.Running > 0:
			again = time.After(min(limitRenewInterval, l.r.sub.AckWait/4))
		default:
			again = nil
		}
	}
}

// reserve stores this process's demand in NATS and returns the starts that it was granted. It writes totals rather than
// increments, so it is safe to repeat after a write whose outcome is unknown.
func (l *limiter) reserve(ctx context.Context, me limitParticipant, unused time.Time) (reservation, error) {
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	got := reservation{asked: time.Now()}
	limit := l.r.sub.Limit
	lease := l.r.sub.AckWait
	_, err := kv.Change(ctx, l.r.registry.Checkpoints.Bucket, floors.Limit.Key(l.r.sub.Name), func(s *limitState, _ bool) (changed bool) {
		me.Seen = l.r.bus.Now()
		if !l.justRecovered() {
			s.Queue = slices.DeleteFunc(s.Queue, func(u limitParticipant) bool { return me.Seen.Sub(u.Seen).Abs() > lease })
		}
		refunded := s.refund(limit, unused)
		got.n, got.first, changed = s.reserve(limit, me, lease)
		got.uncontested = s.uncontested(limit, me)
		return changed || refunded
	})
	l.failed = err != nil && !errors.Is(err, meshtype.ErrConflict)
	return got, err
}

// startAgain waits for the next free start, if a handler has missed its own by much. The handler holds a slot and a
// transaction, so it goes ahead of the queue, and starts anyway if NATS does not answer.
func (l *limiter) startAgain(ctx context.Context, p *permit, late time.Duration) {
	interval := startInterval(l.r.sub.Limit)
	if interval == 0 || ctx.Err() != nil || late < max(limitReserveAhead, interval/5) {
		return
	}
	asking, cancel := context.WithTimeout(ctx, limitRenewInterval)
	defer cancel()
	var wait time.Duration
	_, err := kv.Change(asking, l.r.registry.Checkpoints.Bucket, floors.Limit.Key(l.r.sub.Name), func(s *limitState, _ bool) bool {
		now := l.r.bus.Now()
		s.refund(l.r.sub.Limit, p.start)
		wait = max(s.LastStart.Add(interval).Sub(now), 0)
		s.LastStart = now.Add(wait)
		return true
	})
	if err == nil {
		retry.Sleep(ctx, wait)
	}
}

// justRecovered reports whether a NATS outage has only just ended; call it after a response. No process could renew its
// slots during the outage, so a silent process may still be running handlers.
func (l *limiter) justRecovered() bool {
	if reconnects := l.r.bus.Conn.Stats().Reconnects; l.failed || reconnects != l.reconnects {
		l.reconnects = reconnects
		l.recoveredAt = time.Now()
	}
	return time.Since(l.recoveredAt) < limitRecoveryTime
}

// start grants the reserved permits, each at its reserved time. It grants none once the reservation may be about to
// expire. It also begins or extends this process's turn, during which slots are reused without a request to NATS. A
// Limit with a rate has no turns, because every start needs its own reservation.
func (l *limiter) start(got reservation) {
	interval := startInterval(l.r.sub.Limit)
	expires := got.asked.Add(l.r.sub.AckWait / 2)
	if interval == 0 && (got.n > 0 || got.uncontested) {
		turn := min(max(slotHoldRoundTrips*time.Since(got.asked), minSlotHoldTime), maxSlotHoldTime)
		l.mu.Lock()
		l.turn = minTime(time.Now().Add(turn), expires)
		l.reuseLocked()
		l.mu.Unlock()
	}
	for i := range got.n {
		at := got.first.Add(time.Duration(i) * interval)
		time.Sleep(min(at.Sub(l.r.bus.Now()), limitReserveAhead))
		l.mu.Lock()
		if len(l.waiting) > 0 && time.Now().Before(expires) {
			l.slots++
			l.grantLocked(at)
		} else {
			l.unused = at
		}
		l.mu.Unlock()
	}
}
