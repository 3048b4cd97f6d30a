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

	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
)

// A lane isolates one endpoint from the others: it takes no more handlers than it has room
// for, and gives up none of them to an endpoint that is known to be down.
type lane struct {
	subscription, key string
	disableAfter      time.Duration
	lookEvery         time.Duration
	states            *States // nil: the state is this process's alone
	log               zerolog.Logger
	meters            meters

	shared  chan struct{} // handlers of this and other lanes; may be nil
	slots   chan struct{} // requests at once
	queue   chan struct{} // those, and as many that wait for a slot
	limit   *rate.Limiter
	breaker *gobreaker.CircuitBreaker[*Attempt]

	reading  sync.Mutex // held during a read of the state that other events wait for
	mu       sync.Mutex
	quiet    time.Time     // until then the endpoint has asked for a pause
	pace     time.Duration // between answers, by the latest ones
	answered time.Time     // when the latest one ended
	open     int           // requests that hold a slot
	next     time.Time     // when the event comes again that was put off last
	failing  time.Time     // nothing but failures in this process since then
	failures int           // since then
	failed   time.Time     // the latest of them
	worked   time.Time     // its latest success
	refused  int           // new events that it has refused since then
	refusing time.Time     // when it refused the first of them
	state    State
	known    bool      // the state was read
	looked   time.Time // when somebody began to
}

const (
	tripAfter = 20               // failures in a row, after which nothing is sent for
	openFor   = 30 * time.Second // this long; then one request tries

	lookEvery    = 2 * time.Second  // at an endpoint's state
	lookDisabled = 10 * time.Minute // how soon an event asks again whether its endpoint is enabled

	leastPutOff, mostPutOff = time.Second, 10 * time.Minute

	moment = 250 * time.Millisecond
)

func newLane(subscription, key string, e *Endpoint, states *States, metrics *Metrics, log zerolog.Logger) *lane {
	l := &lane{
		subscription: subscription, key: key, disableAfter: e.DisableAfter, states: states, log: log.With().Str("subscription", subscription).Str("endpoint", key).Logger(),
		meters: meters{Metrics: metrics, subscription: subscription, endpoint: key, off: !*e.Enabled}, lookEvery: lookEvery,
		slots: make(chan struct{}, e.Concurrency), queue: make(chan struct{}, 2*e.Concurrency), limit: rate.NewLimiter(rate.Inf, 0),
	}
	if e.Rate > 0 {
		l.limit = rate.NewLimiter(rate.Limit(e.Rate), max(int(e.Rate), 1))
	}
	l.breaker = gobreaker.NewCircuitBreaker[*Attempt](gobreaker.Settings{
		Timeout:      openFor,
		ReadyToTrip:  func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= tripAfter },
		IsSuccessful: func(err error) bool { return !blamesEndpoint(err) },
		IsExcluded:   func(err error) bool { return errors.Is(err, errCutOff) || coded(err, CodeRefused) },
		OnStateChange: func(_ string, _, to gobreaker.State) {
			if to != gobreaker.StateHalfOpen {
				l.log.Info().Str("state", to.String()).Msg("circuit breaker of a webhook endpoint changed state")
			}
		},
	})
	return l
}

// errCutOff: the attempt was ended from here, and says nothing of the endpoint.
var errCutOff = errors.New("cut off")

// try runs send when the endpoint can take a request. Its error is that of an event that has to wait, or nil.
func (l *lane) try(ctx context.Context, send func() *Attempt) (*Attempt, error) {
	st, known := l.look(ctx)
	if !known {
		return nil, putOff(spread(lookEvery), CodeUnavailable, "cannot read the state of endpoint %s from NATS: its events wait", l.key)
	}
	if st.Disabled {
		return nil, putOff(spread(lookDisabled), CodeDisabled, "endpoint %s is disabled (%s): its events wait", l.key, st.Reason)
	}
	if pause := l.asked(); pause > 0 {
		return nil, putOff(pause+rand.N(leastPutOff), CodeUnavailable, "endpoint %s has asked for a pause until %s", l.key, time.Now().Add(pause).UTC().Format(time.RFC3339))
	}
	if l.breaker.State() == gobreaker.StateOpen {
		return nil, l.away()
	}
	for _, room := range []chan struct{}{l.queue, l.shared} {
		if room == nil {
			continue
		}
		if !l.enter(ctx, room) {
			return nil, putOff(l.turn(), CodeBusy, "endpoint %s is at its concurrency limit", l.key)
		}
		defer func() { <-room }()
	}
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer l.ask()()
	if err := l.limit.Wait(ctx); ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil { // the handler's time would be over before its turn comes
		return nil, putOff(l.turn(), CodeBusy, "endpoint %s is at its rate limit", l.key)
	}
	if sibling.Paused(ctx) { // the waits above, or those of the handler, may have outlasted the start of a pause
		return nil, putOff(leastPutOff, CodeUnavailable, "subscription %s is paused, or NATS does not answer", l.subscription)
	}
	a, err := l.breaker.Execute(func() (*Attempt, error) {
		a := send()
		err := a.Err
		if err != nil && ctx.Err() != nil {
			err = errCutOff
		}
		l.meters.attempted(a, err)
		return a, err
	})
	if a == nil { // it was not sent
		return nil, l.away()
	}
	l.note(ctx, a, err)
	return a, nil
}

// ask counts a request as open, until end is called.
func (l *lane) ask() (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open++; l.open == 1 {
		l.answered = time.Now() // until now nobody asked
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open--
	}
}

// enter waits a moment for room where the endpoint answers fast enough that there will be some. To wait for another one would take
// handlers from the others.
func (l *lane) enter(ctx context.Context, room chan struct{}) bool {
	select {
	case room <- struct{}{}:
		return true
	default:
	}
	l.mu.Lock()
	brisk := time.Since(l.answered) < moment && l.pace*time.Duration(cap(l.queue)) < moment
	l.mu.Unlock()
	if !brisk {
		return false
	}
	timer := time.NewTimer(moment)
	defer timer.Stop()
	select {
	case room <- struct{}{}:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}

func (l *lane) away() error {
	text := fmt.Sprintf("endpoint %s keeps failing: its events wait until a periodic trial request succeeds", l.key)
	return mesh.Postpone(spread(openFor), &attemptError{code: CodeUnavailable, text: text, tripped: true})
}

// tripped reports whether an error is that of away.
func tripped(err error) bool {
	a, ok := errors.AsType[*attemptError](err)
	return ok && a.tripped
}

func putOff(d time.Duration, code, format string, args ...any) error {
	return mesh.Postpone(d, failure(code, format, args...))
}

// spread is a random time around d, so that events that wait together do not come back together.
func spread(d time.Duration) time.Duration { return d/2 + rand.N(d) }

// asked is the remainder of a pause that the endpoint asked for.
func (l *lane) asked() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Until(l.quiet), l.state.PausedUntil.Sub(l.now()))
}

// turn is when an event comes again for which there was no room: one after the other, as fast as the endpoint answers.
func (l *lane) turn() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	pace := l.pace
	if l.open > 0 { // an endpoint that was asked nothing is not slow
		pace = max(pace, time.Since(l.answered)/time.Duration(cap(l.slots)))
	}
	if per := l.limit.Limit(); per != rate.Inf {
		pace = max(pace, time.Duration(float64(time.Second)/float64(per)))
	}
	now := time.Now()
	if least := now.Add(leastPutOff); l.next.Before(least) {
		l.next = least
	}
	l.next = l.next.Add(pace)
	return min(l.next.Sub(now), mostPutOff)
}

// now is the time of the server, by which people enable and disable endpoints.
func (l *lane) now() time.Time {
	if l.states == nil {
		return time.Now()
	}
	return l.states.m.Now()
}

// change changes the state for all processes, or for this one alone where they share none. It reports whether the state is what fn left.
func (l *lane) change(ctx context.Context, fn func(*State) bool) bool {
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
	l.looked = time.Now()
	l.takeLocked(st)
	return true
}

// look returns the endpoint's state; known is false until NATS has answered once. "Enabled" may be some seconds old. "Disabled" is
// always confirmed by a read that began after the call, since it postpones the event for minutes.
func (l *lane) look(ctx context.Context) (st State, known bool) {
	fresh := time.Now()
	l.mu.Lock()
	if l.states == nil {
		defer l.mu.Unlock()
		return l.state, true
	}
	if l.known && !l.state.Disabled {
		fresh = fresh.Add(-l.lookEvery)
	} else {
		l.mu.Unlock()
		l.reading.Lock()
		defer l.reading.Unlock()
		l.mu.Lock()
	}
	st, known = l.state, l.known
	due := l.looked.Before(fresh)
	if due {
		l.looked = time.Now()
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
	l.takeLocked(read)
	return read, true
}

// takeLocked takes over a stored state. An operator's enable ends a pause.
func (l *lane) takeLocked(st State) {
	if st.ChangedAt.After(l.state.ChangedAt) {
		l.quiet = time.Time{}
	}
	l.state, l.known = st, true
	l.meters.setState(st)
}

func coded(err error, code string) bool {
	a := (*attemptError)(nil)
	return errors.As(err, &a) && a.code == code
}

// blamesEndpoint reports whether a failure is likely to meet every event.
func blamesEndpoint(err error) bool {
	a := (*attemptError)(nil)
	return errors.As(err, &a) && !a.event
}
