package webhook

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/sony/gobreaker/v2"
	"golang.org/x/time/rate"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A lane isolates one endpoint from the others, with a concurrency limit, a rate limit and a circuit breaker. It
// postpones events that it cannot send soon, so that a slow or failing endpoint does not tie up the subscription's
// handlers.
type lane struct {
	subscription, key string
	disableAfter      time.Duration
	stateInterval     time.Duration
	states            *States // the shared store of endpoint states; nil if the state is local to this process
	log               zerolog.Logger
	adoptLog          sync.Once
	meters            meters

	shared  chan struct{} // semaphore shared by all hosts that events name in webhook.endpoint; nil for a configured endpoint
	slots   chan struct{} // semaphore for requests in flight
	queue   chan struct{} // semaphore for requests in flight or waiting for a slot
	limit   *rate.Limiter
	breaker *gobreaker.CircuitBreaker[*Attempt]

	readMu         slowlock.Mutex // held while the endpoint's state is read from NATS and other events must wait for it
	mu             sync.Mutex
	pausedUntil    time.Time     // end of the pause requested by Retry-After
	pace           time.Duration // moving average of the time between responses
	lastResponseAt time.Time
	inFlight       int       // requests that hold a slot
	nextRetryAt    time.Time // when the most recently postponed event is due again
	failingSince   time.Time // start of this process's current run of failures
	failures       int       // failures since failingSince
	lastFailureAt  time.Time
	lastSuccessAt  time.Time
	refusals       int       // new events rejected since lastSuccessAt
	firstRefusalAt time.Time // when the endpoint first rejected a new event after its last success
	state          State
	stateKnown     bool      // true once the endpoint's state has been read
	stateReadAt    time.Time // when the latest state read began
}

const (
	breakerThreshold = 20               // consecutive failures that open the circuit breaker
	breakerOpenTime  = 30 * time.Second // how long the breaker stays open before one trial request

	stateRefreshInterval    = 2 * time.Second  // how long an enabled endpoint's state is cached
	disabledRecheckInterval = 10 * time.Minute // how long events for a disabled endpoint are postponed

	minPostpone, maxPostpone = time.Second, 10 * time.Minute

	maxQueueWait = 250 * time.Millisecond
)

func newLane(subscription, key string, e *Endpoint, states *States, metrics *Metrics, log zerolog.Logger) *lane {
	l := &lane{
		subscription: subscription, key: key, disableAfter: e.DisableAfter, states: states, log: log.With().Str("subscription", subscription).Str("endpoint", key).Logger(),
		meters: meters{Metrics: metrics, subscription: subscription, endpoint: key, disabledInConfig: !*e.Enabled}, stateInterval: stateRefreshInterval,
		slots: make(chan struct{}, e.Concurrency), queue: make(chan struct{}, 2*e.Concurrency), limit: rate.NewLimiter(rate.Inf, 0),
	}
	if e.Rate > 0 {
		l.limit = rate.NewLimiter(rate.Limit(e.Rate), max(int(e.Rate), 1))
	}
	l.breaker = gobreaker.NewCircuitBreaker[*Attempt](gobreaker.Settings{
		Timeout:      breakerOpenTime,
		ReadyToTrip:  func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= breakerThreshold },
		IsSuccessful: func(err error) bool { return !blamesEndpoint(err) },
		IsExcluded:   func(err error) bool { return errors.Is(err, errCanceledLocally) || hasCode(err, CodeRefused) },
		OnStateChange: func(_ string, _, to gobreaker.State) {
			if to != gobreaker.StateHalfOpen {
				l.log.Info().Str("state", to.String()).Msg("circuit breaker of a webhook endpoint changed state")
			}
		},
	})
	return l
}

// errCanceledLocally marks an attempt that this process cancelled. It does not count for or against the endpoint.
var errCanceledLocally = errors.New("cut off")

// errWithdrawn marks a request that was no longer allowed when its turn came. Its events must go back to the engine,
// which finds out why.
var errWithdrawn = newAttemptError(CodeUnavailable, "not sent: the subscription was paused, changed or stopped, an operator withdrew the event, or NATS does not answer")

// checkReady returns an error that postpones the event if the endpoint takes no requests.
func (l *lane) checkReady(ctx context.Context) error {
	st, known := l.currentState(ctx)
	if !known {
		return postpone(jitter(stateRefreshInterval), CodeUnavailable, "cannot read the state of endpoint %s from NATS: its events wait", l.key)
	}
	if st.Disabled {
		return postpone(jitter(disabledRecheckInterval), CodeDisabled, "endpoint %s is disabled (%s): its events wait", l.key, st.Reason)
	}
	if pause := l.pauseRemaining(); pause > 0 {
		return postpone(min(pause+rand.N(minPostpone), jitter(disabledRecheckInterval)), CodeUnavailable, "endpoint %s has asked for a pause until %s", l.key, time.Now().Add(pause).UTC().Format(time.RFC3339))
	}
	if l.breaker.State() == gobreaker.StateOpen {
		return l.breakerOpenError()
	}
	return nil
}

// try waits for a request's turn, and runs send if the endpoint and maySend then allow it. Otherwise it returns an error
// that postpones the event. The request's own failure is in the Attempt.
func (l *lane) try(ctx context.Context, stopping <-chan struct{}, maySend func() bool, send func() *Attempt) (*Attempt, error) {
	if err := l.checkReady(ctx); err != nil {
		return nil, err
	}
	for _, room := range []chan struct{}{l.queue, l.shared} {
		if room == nil {
			continue
		}
		if !l.acquire(ctx, room) {
			return nil, postpone(l.nextRetryDelay(), CodeBusy, "endpoint %s is at its concurrency limit", l.key)
		}
		defer func() { <-room }()
	}
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer l.beginRequest()()
	if err := l.awaitRate(ctx, stopping); err != nil {
		return nil, err
	}
	// Anything may have changed during the waits. None may follow these checks.
	if err := l.checkReady(ctx); err != nil {
		return nil, err
	}
	if !maySend() {
		return nil, holdBack(minPostpone, errWithdrawn)
	}
	a, err := l.breaker.Execute(func() (*Attempt, error) {
		a := send()
		err := a.Err
		if err != nil && ctx.Err() != nil {
			err = errCanceledLocally
		}
		l.meters.countAttempt(a, err)
		return a, err
	})
	if a == nil { // the breaker blocked the request
		return nil, l.breakerOpenError()
	}
	l.recordAttempt(ctx, a, err)
	return a, nil
}

// awaitRate waits until the endpoint's rate allows a request.
func (l *lane) awaitRate(ctx context.Context, stopping <-chan struct{}) error {
	turn := l.limit.Reserve()
	wait := turn.Delay()
	if wait == 0 {
		return ctx.Err()
	}
	if deadline, ok := ctx.Deadline(); ok && wait > time.Until(deadline) {
		turn.Cancel()
		return postpone(l.nextRetryDelay(), CodeBusy, "endpoint %s is at its rate limit", l.key)
	}
	select {
	case <-time.After(wait):
		return nil
	case <-stopping:
		turn.Cancel()
		return holdBack(0, errWithdrawn)
	case <-ctx.Done():
		turn.Cancel()
		return ctx.Err()
	}
}

// beginRequest counts a request as in flight until end is called.
func (l *lane) beginRequest() (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight++
	if l.inFlight == 1 {
		l.lastResponseAt = time.Now() // idle time must not count as response time
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.inFlight--
	}
}

// acquire takes a slot of the semaphore room. If it is full, acquire waits up to maxQueueWait, but only if the endpoint
// responds fast enough to free a slot by then. Waiting for a slow endpoint would take handlers away from the others.
func (l *lane) acquire(ctx context.Context, room chan struct{}) bool {
	select {
	case room <- struct{}{}:
		return true
	default:
	}
	l.mu.Lock()
	fast := time.Since(l.lastResponseAt) < maxQueueWait && l.pace*time.Duration(cap(l.queue)) < maxQueueWait
	l.mu.Unlock()
	if !fast {
		return false
	}
	timer := time.NewTimer(maxQueueWait)
	defer timer.Stop()
	select {
	case room <- struct{}{}:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}

func (l *lane) breakerOpenError() error {
	text := fmt.Sprintf("endpoint %s keeps failing: its events wait until a periodic trial request succeeds", l.key)
	return holdBack(jitter(breakerOpenTime), &attemptError{code: CodeUnavailable, text: text, breakerOpen: true})
}

// isBreakerOpen reports whether err comes from breakerOpenError.
func isBreakerOpen(err error) bool {
	a, ok := errors.AsType[*attemptError](err)
	return ok && a.breakerOpen
}

func postpone(d time.Duration, code, format string, args ...any) error {
	return holdBack(d, newAttemptError(code, format, args...))
}

// holdBack postpones an event for a reason that the application has not planned.
func holdBack(d time.Duration, why error) error { return mesh.Postpone(d, invoke.Fault{Err: why}) }

// jitter returns a random duration between d/2 and 3d/2, so that events postponed together do not return together.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d) }

// ownDelay returns how much of a Retry-After pause goes into the retry delay of the event that got it. An operator can
// end a stored pause, but no retry delay. So the delay lasts only until every process knows of the pause.
func (l *lane) ownDelay(pause time.Duration) time.Duration {
	if l.states == nil {
		return pause
	}
	return min(pause, stateRefreshInterval)
}

// pauseRemaining returns how much is left of a pause requested by Retry-After.
func (l *lane) pauseRemaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Until(l.pausedUntil), l.state.PausedUntil.Sub(l.now()))
}

// nextRetryDelay returns how long to postpone an event that found the endpoint at its concurrency limit. It spaces such
// events out at the rate at which the endpoint responds.
func (l *lane) nextRetryDelay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	pace := l.pace
	if l.inFlight > 0 { // time since the last response counts only while requests are in flight
		pace = max(pace, time.Since(l.lastResponseAt)/time.Duration(cap(l.slots)))
	}
	if per := l.limit.Limit(); per != rate.Inf {
		pace = max(pace, time.Duration(float64(time.Second)/float64(per)))
	}
	now := time.Now()
	if earliest := now.Add(minPostpone); l.nextRetryAt.Before(earliest) {
		l.nextRetryAt = earliest
	}
	l.nextRetryAt = l.nextRetryAt.Add(pace)
	return min(l.nextRetryAt.Sub(now), maxPostpone)
}

// now returns the NATS server's time, the clock used for changes to an endpoint's state.
func (l *lane) now() time.Time {
	if l.states == nil {
		return time.Now()
	}
	return l.states.m.Now()
}

// updateState applies fn to the state shared through NATS, or to the local state if there is no Mesh. It returns false
// if the update failed.
func (l *lane) updateState(ctx context.Context, fn func(*State) bool) bool {
	if l.states == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if fn(&l.state) && l.shared == nil {
			l.meters.setState(l.state)
		}
		return true
	}
	st, err := l.states.change(ctx, l.subscription, l.key, fn)
	if err != nil {
		l.log.Warn().Err(err).Msg("cannot store the state of a webhook endpoint; retrying at the next attempt")
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stateReadAt = time.Now()
	l.setStateLocked(st)
	return true
}

// currentState returns the endpoint's state; known is false until the first read from NATS has succeeded. An enabled
// state may come from the cache. A disabled state is always read again, because it postpones the event for minutes.
func (l *lane) currentState(ctx context.Context) (st State, known bool) {
	fresh := time.Now()
	l.mu.Lock()
	if l.states == nil {
		defer l.mu.Unlock()
		return l.state, true
	}
	if l.stateKnown && !l.state.Disabled {
		fresh = fresh.Add(-l.stateInterval)
	} else {
		l.mu.Unlock()
		l.readMu.Lock()
		defer l.readMu.Unlock()
		l.mu.Lock()
	}
	st = l.state
	known = l.stateKnown
	due := l.stateReadAt.Before(fresh)
	if due {
		l.stateReadAt = time.Now()
	}
	l.mu.Unlock()
	if !due {
		return st, known
	}
	read, err := l.states.Get(ctx, l.subscription, l.key)
	if err != nil {
		l.log.Debug().Err(err).Msg("cannot read the state of a webhook endpoint")
		return st, known
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setStateLocked(read)
	return read, true
}

// setStateLocked replaces the cached state. If the endpoint was enabled or disabled meanwhile, it also ends a
// Retry-After pause.
func (l *lane) setStateLocked(st State) {
	if st.ChangedAt.After(l.state.ChangedAt) {
		l.pausedUntil = time.Time{}
	}
	l.state = st
	l.stateKnown = true
	l.meters.setState(st)
}

func hasCode(err error, code string) bool {
	a := (*attemptError)(nil)
	return errors.As(err, &a) && a.code == code
}

// blamesEndpoint reports whether a failure is probably the endpoint's fault, and so would affect every event.
func blamesEndpoint(err error) bool {
	a := (*attemptError)(nil)
	return errors.As(err, &a) && !a.eventFault
}
