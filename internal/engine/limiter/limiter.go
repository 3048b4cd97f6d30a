package limiter

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// Valid reports whether the values of a Limit are within their bounds.
func Valid(l mesh.Limit) bool {
	return l.Concurrency >= 0 && l.Rate >= 0 && l.Per >= 0 && l.Per <= bounds.MaxWait && (l.Per == 0 || l.Rate > 0)
}

// startInterval is the time between two handler starts under the Limit's rate, or 0 without a rate.
func startInterval(l mesh.Limit) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return cmp.Or(l.Per, time.Second) / time.Duration(l.Rate)
}

const (
	reserveAhead  = 100 * time.Millisecond // how far ahead a process reserves handler starts under a rate
	renewInterval = time.Second            // longest time between writes while events run or wait
	recoveryTime  = 5 * time.Second        // time for other processes to renew their slots after an outage

	// A process keeps its concurrency slots for this many round trips to NATS before it offers them to other processes.
	// This keeps the time spent on passing slots small compared with the time spent using them.
	slotHoldRoundTrips = 10
	minSlotHoldTime    = 100 * time.Millisecond
	maxSlotHoldTime    = 5 * time.Second
)

// sharedState is the document in NATS through which a subscription's processes share its Limit. They update it by
// compare-and-set. All its times use the server's clock.
type sharedState struct {
	Queue     []participant `json:"queue"` // processes in line for slots; a served process goes to the end
	LastStart time.Time     `json:"lastStart,omitzero"`
}

type participant struct {
	ID      string    `json:"id"`
	Running int       `json:"running"`
	Waiting int       `json:"waiting"`
	Seen    time.Time `json:"seen"`
}

// present reports whether a process has written recently enough to keep its place in the queue.
func (u participant) present(now time.Time) bool { return now.Sub(u.Seen) < 2*renewInterval }

// refund gives back a reserved handler start that was not used, unless a later start is already reserved.
func (s *sharedState) refund(l mesh.Limit, start time.Time) bool {
	if l.Rate == 0 || start.IsZero() || !s.LastStart.Equal(start) {
		return false
	}
	s.LastStart = start.Add(-startInterval(l))
	return true
}

// uncontested reports whether a process may keep using its slots: no other process waits, and the limit is not
// exceeded.
func (s *sharedState) uncontested(l mesh.Limit, me participant) bool {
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
func (s *sharedState) reserve(l mesh.Limit, me participant, lease time.Duration) (n int, first time.Time, changed bool) {
	now := me.Seen
	interval := startInterval(l)
	before := participant{Seen: now}
	place := slices.IndexFunc(s.Queue, func(u participant) bool { return u.ID == me.ID })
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
		n = min(n, int((reserveAhead-first.Sub(now)+interval)/interval)-ahead)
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
	return n, first, n > 0 || me.Running != before.Running || me.Waiting != before.Waiting || now.Sub(before.Seen).Abs() > min(renewInterval, lease/4)
}

// Config describes one subscription in one process.
type Config struct {
	Subscription string
	Limit        mesh.Limit
	AckWait      time.Duration // also how long a silent process keeps its slots
	Bus          *bus.Bus
	Bucket       *kv.Bucket                 // holds the shared state
	LogFault     func(error) *zerolog.Event // starts the log entry for a failed request
}

// A Limiter enforces a subscription's [mesh.Limit] in one process. It reserves concurrency slots and handler start
// times in the [sharedState].
type Limiter struct {
	cfg Config
	id  string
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

// New returns a limiter, which grants permits while [Limiter.Run] runs.
func New(cfg Config) *Limiter {
	l := &Limiter{cfg: cfg, id: uuid.NewString()}
	l.wake = retry.NewSignal()
	l.linger = time.AfterFunc(bounds.MaxWait, l.wake.Send)
	l.linger.Stop()
	return l
}

// Run reserves slots and starts until ctx ends. It polls while events wait, because a handler's NATS user may not watch
// the bucket. An idle limiter sends no requests.
func (l *Limiter) Run(ctx context.Context) {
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
		} else {
			l.mu.Lock()
			l.unused = cmp.Or(l.unused, unused) // the refund is still due
			l.mu.Unlock()
		}
		switch {
		case err != nil && !errors.Is(err, mesh.ErrConflict) && ctx.Err() == nil:
			l.cfg.LogFault(err).Msg("cannot check the subscription's limit: handlers wait until the check succeeds")
			again = time.After(min(renewInterval, l.cfg.AckWait/4))
		case err == nil && got.n > 0:
			served = time.Now()
			again = time.After(0)
		case err != nil || me.Waiting > 0:
			again = time.After(min(5*time.Millisecond+time.Since(served)/8, reserveAhead))
		case me.Running > 0:
			again = time.After(min(renewInterval, l.cfg.AckWait/4))
		default:
			again = nil
		}
	}
}

// reserve stores this process's demand in NATS and returns the starts that it was granted. It writes totals rather than
// increments, so it is safe to repeat after a write whose outcome is unknown.
func (l *Limiter) reserve(ctx context.Context, me participant, unused time.Time) (reservation, error) {
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	got := reservation{asked: time.Now()}
	limit := l.cfg.Limit
	lease := l.cfg.AckWait
	_, err := kv.Change(ctx, l.cfg.Bucket, floors.Limit.Key(l.cfg.Subscription), func(s *sharedState, _ bool) (changed bool) {
		me.Seen = l.cfg.Bus.Now()
		if !l.justRecovered() {
			s.Queue = slices.DeleteFunc(s.Queue, func(u participant) bool { return me.Seen.Sub(u.Seen).Abs() > lease })
		}
		refunded := s.refund(limit, unused)
		got.n, got.first, changed = s.reserve(limit, me, lease)
		got.uncontested = s.uncontested(limit, me)
		return changed || refunded
	})
	l.failed = err != nil && !errors.Is(err, mesh.ErrConflict)
	return got, err
}

// StartAgain keeps a delayed handler within the rate. If the handler is well past its reserved start time, StartAgain
// reserves the next free time and waits for it. The handler already holds a slot and a transaction, so it goes ahead of
// the queue. If NATS does not answer, the handler starts anyway.
func (l *Limiter) StartAgain(ctx context.Context, p *Permit, late time.Duration) {
	interval := startInterval(l.cfg.Limit)
	if interval == 0 || ctx.Err() != nil || late < max(reserveAhead, interval/5) {
		return
	}
	asking, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	var wait time.Duration
	_, err := kv.Change(asking, l.cfg.Bucket, floors.Limit.Key(l.cfg.Subscription), func(s *sharedState, _ bool) bool {
		now := l.cfg.Bus.Now()
		s.refund(l.cfg.Limit, p.start)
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
func (l *Limiter) justRecovered() bool {
	if reconnects := l.cfg.Bus.Conn.Stats().Reconnects; l.failed || reconnects != l.reconnects {
		l.reconnects = reconnects
		l.recoveredAt = time.Now()
	}
	return time.Since(l.recoveredAt) < recoveryTime
}

// start grants the reserved permits, each at its reserved time. It grants none once the reservation may be about to
// expire. It also begins or extends this process's turn, during which slots are reused without a request to NATS. A
// Limit with a rate has no turns, because every start needs its own reservation.
func (l *Limiter) start(got reservation) {
	interval := startInterval(l.cfg.Limit)
	expires := got.asked.Add(l.cfg.AckWait / 2)
	if interval == 0 && (got.n > 0 || got.uncontested) {
		turn := min(max(slotHoldRoundTrips*time.Since(got.asked), minSlotHoldTime), maxSlotHoldTime)
		l.mu.Lock()
		l.turn = time.Now().Add(turn)
		if l.turn.After(expires) {
			l.turn = expires
		}
		l.reuseLocked()
		l.mu.Unlock()
	}
	for i := range got.n {
		at := got.first.Add(time.Duration(i) * interval)
		time.Sleep(min(at.Sub(l.cfg.Bus.Now()), reserveAhead))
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
