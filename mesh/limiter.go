package mesh

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/kv"
)

// A Limit bounds the handlers of a subscription in all its processes together. Zero means no bound. An event that waits for the
// limit spends no attempt and none of its Timeout. While a process cannot reach NATS, it starts no handler.
type Limit struct {
	// Concurrency is how many handlers run at once. It is exact while every process reaches NATS. The slots of a process that
	// has been silent for AckWait go to the others, as its events do.
	Concurrency int
	// Rate is how many handlers start in the time Per (default 1 s), retries included. Starts are evenly spaced, and idle time
	// earns no burst. A process that stalls may catch up on 100 ms worth of starts at once.
	Rate int
	Per  time.Duration
}

func (l Limit) valid() bool {
	return l.Concurrency >= 0 && l.Rate >= 0 && l.Per >= 0 && l.Per <= maxWait && (l.Per == 0 || l.Rate > 0)
}

// interval is the time between two starts, 0 without a rate.
func (l Limit) interval() time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return cmp.Or(l.Per, time.Second) / time.Duration(l.Rate)
}

const (
	limitHorizon = 100 * time.Millisecond // how far ahead a process reserves starts
	limitRenewal = time.Second            // at most, between the writes of a process that runs or waits
	limitReturn  = 5 * time.Second        // after an outage, for the other processes to reconnect and renew their slots
)

func limitKey(subscription string) string { return "limit." + subscription }

// limitState is the document that the processes share, by compare-and-set. Its times are the server's.
type limitState struct {
	Queue     []limitUser `json:"queue"` // a process that was served goes to the end
	LastStart time.Time   `json:"lastStart,omitzero"`
}

type limitUser struct {
	ID      string    `json:"id"`
	Running int       `json:"running"`
	Waiting int       `json:"waiting"`
	Seen    time.Time `json:"seen"`
}

// reserve enters a process and gives it n starts, the first at the time returned. changed says whether the state must be stored.
func (s *limitState) reserve(l Limit, me limitUser, lease time.Duration) (n int, first time.Time, changed bool) {
	now, interval := me.Seen, l.interval()
	before, place := limitUser{Seen: now}, slices.IndexFunc(s.Queue, func(u limitUser) bool { return u.ID == me.ID })
	if place >= 0 {
		before = s.Queue[place]
		s.Queue = slices.Delete(s.Queue, place, place+1)
	}
	if before.Waiting == 0 {
		place = len(s.Queue)
	}
	running, ahead := me.Running, 0
	for i, u := range s.Queue {
		if running += u.Running; i < place && now.Sub(u.Seen) < 2*limitRenewal { // a killed process soon loses its turn
			ahead += u.Waiting
		}
	}
	n, first = me.Waiting, now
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
		n = min(n, int((limitHorizon-first.Sub(now)+interval)/interval)-ahead)
	}
	if n = max(n, 0); n > 0 {
		me.Running, me.Waiting, place = me.Running+n, me.Waiting-n, len(s.Queue)
		s.LastStart = first.Add(time.Duration(n-1) * interval)
	}
	if me.Running+me.Waiting > 0 {
		s.Queue = slices.Insert(s.Queue, place, me)
	}
	return n, first, n > 0 || me.Running != before.Running || me.Waiting != before.Waiting || now.Sub(before.Seen).Abs() > min(limitRenewal, lease/4)
}

// A limiter starts the handlers of a runner whose subscription has a [Limit]. Events wait for it as they do for a free slot.
type limiter struct {
	r     *runner
	id    string
	wake  chan struct{}
	slots int // 0, except while the limiter starts a handler; guarded by the runner's mutex

	failed     bool      // the last request to NATS
	reconnects uint64    // of the connection, at the last answer
	returned   time.Time // when NATS first answered after an outage
}

func newLimiter(r *runner) *limiter {
	return &limiter{r: r, id: uuid.NewString(), wake: make(chan struct{}, 1)}
}

// slotsLocked is how many slots may be busy now. It tells the limiter that an event has come or a handler has ended.
func (r *runner) slotsLocked() int {
	if r.limiter == nil {
		return r.sub.Concurrency
	}
	if r.limiter.slots == 0 {
		trySend(r.limiter.wake, struct{}{})
	}
	return r.limiter.slots
}

// run polls while events wait, since a handler's NATS user may not watch the bucket. An idle runner asks nothing.
func (l *limiter) run(ctx, handlers context.Context) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		l.reserve(ctx, l.demand()) // if this fails, the slots are free after AckWait
	}()
	var again <-chan time.Time
	for served := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		case <-again:
		}
		me, asked := l.demand(), time.Now()
		n, first, err := l.reserve(ctx, me)
		switch {
		case err != nil && !errors.Is(err, ErrConflict) && ctx.Err() == nil:
			logFault(l.r.log, err).Msg("cannot check the subscription's limit: handlers wait until the check succeeds")
			again = time.After(min(limitRenewal, l.r.sub.AckWait/4))
		case err == nil && n > 0 && l.start(handlers, n, first, asked):
			served, again = time.Now(), time.After(0)
		case err != nil || me.Waiting > 0:
			again = time.After(min(5*time.Millisecond+time.Since(served)/8, limitHorizon))
		case me.Running > 0:
			again = time.After(min(limitRenewal, l.r.sub.AckWait/4))
		default:
			again = nil
		}
	}
}

func (l *limiter) demand() limitUser {
	r := l.r
	r.mu.Lock()
	defer r.mu.Unlock()
	me := limitUser{ID: l.id, Running: r.busy + r.abandoned}
	// A start that is reserved and cannot be used still counts against the rate.
	if !r.stopped && (r.order == nil || r.order.takeover == nil && r.order.liveLocked()) {
		me.Waiting = len(r.waiting)
	}
	if !r.stopped && r.suspect == nil && len(r.suspects) > 0 {
		me.Waiting++ // suspects run one at a time
	}
	me.Waiting = max(min(me.Waiting, r.sub.Concurrency-r.busy), 0)
	return me
}

// reserve may be repeated after a write of unknown outcome: a process states its totals.
func (l *limiter) reserve(ctx context.Context, me limitUser) (n int, first time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	_, err = kv.Change(ctx, l.r.m.checkpoints.Bucket, limitKey(l.r.sub.Name), func(s *limitState, _ bool) (changed bool) {
		me.Seen = l.r.m.Now()
		if !l.justReturned() {
			s.Queue = slices.DeleteFunc(s.Queue, func(u limitUser) bool { return me.Seen.Sub(u.Seen).Abs() > l.r.sub.AckWait })
		}
		n, first, changed = s.reserve(l.r.sub.Limit, me, l.r.sub.AckWait)
		return changed
	})
	l.failed = err != nil && !errors.Is(err, ErrConflict)
	return n, first, err
}

// justReturned is called when NATS has answered, and reports whether an outage has only just ended. No process could renew its slots
// during the outage, so a silent process may still run its handlers.
func (l *limiter) justReturned() bool {
	if reconnects := l.r.m.nc.Stats().Reconnects; l.failed || reconnects != l.reconnects {
		l.reconnects, l.returned = reconnects, time.Now()
	}
	return time.Since(l.returned) < limitReturn
}

// start starts n handlers, each at its time, and reports whether it could. It drops a reservation that may be about to expire.
func (l *limiter) start(handlers context.Context, n int, first, asked time.Time) bool {
	r, started := l.r, true
	for i := 0; i < n && started; i++ {
		time.Sleep(min(first.Add(time.Duration(i)*r.sub.Limit.interval()).Sub(r.m.Now()), limitHorizon))
		r.mu.Lock()
		if started = r.busy < r.sub.Concurrency && time.Since(asked) < r.sub.AckWait/2; started {
			l.slots = r.busy + 1
			r.startLocked(handlers)
			started, l.slots = r.busy >= l.slots, 0
		}
		r.mu.Unlock()
	}
	return started
}
