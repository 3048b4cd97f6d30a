package consume

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

const (
	pauseCheckValidity = 1500 * time.Millisecond // how long handlers may start after the durable was seen unpaused
	pauseRecheckMargin = pauseCheckValidity / 3  // a handler start rechecks the pause when less time is left

	// The interval between checks of a paused durable grows with the length of the pause, within these bounds.
	minPausedPoll = 250 * time.Millisecond
	maxPausedPoll = 5 * time.Second
)

// A pauseGate lets a runner start handlers only while it has recent evidence that its durable is not paused. The server
// does not notify handlers of a pause, but a paused durable delivers nothing, so each delivery is such evidence. The
// gate queries the server only if a handler is about to start and the evidence is a second old, as for a retry in a
// quiet subscription. New events need no query.
type pauseGate struct {
	r         *runner
	openUntil atomic.Int64 // handlers may start until this time, in nanoseconds after the runner began
	paused    atomic.Bool  // the latest check found the durable paused
	ask       chan struct{}

	mu       sync.Mutex
	answered chan struct{} // closed and replaced after each check
}

func newPauseGate(r *runner) *pauseGate {
	return &pauseGate{r: r, ask: make(chan struct{}, 1), answered: make(chan struct{})}
}

// delivered records a message as evidence that the durable was not paused. The arrival time proves nothing, because the
// message may have waited in a stalled connection or a frozen process. The evidence is dated by the pull request or by
// the time the stream stored the message, since the server sent the message after both.
func (g *pauseGate) delivered(msg *nats.Msg, requested time.Duration) {
	g.notPausedAt(requested)
	if g.timeLeft() < 2*pauseRecheckMargin {
		if m, err := metadataOf(msg); err == nil {
			g.notPausedAt(time.Since(g.r.began) - max(g.r.bus.Now().Sub(m.Timestamp), 0))
		}
	}
}

// notPausedAt records that the durable was seen unpaused at time at or later. at is measured from the runner's start.
func (g *pauseGate) notPausedAt(at time.Duration) {
	if until := int64(at + pauseCheckValidity); until > g.openUntil.Load() {
		g.openUntil.Store(until)
	}
	if g.paused.Load() {
		g.paused.Store(false)
	}
}

func (g *pauseGate) timeLeft() time.Duration {
	return time.Duration(g.openUntil.Load()) - time.Since(g.r.began)
}

// open reports whether a handler may start now. If not, the gate starts the waiting deliveries when it opens.
func (g *pauseGate) open() bool {
	left := g.timeLeft()
	if left < pauseRecheckMargin && !g.paused.Load() {
		trySend(g.ask, struct{}{})
	}
	return left > 0
}

// closed reports whether handlers must not start. Unlike open, it waits for a new check of the durable if the evidence
// is only too old and no pause is known.
func (g *pauseGate) closed(ctx context.Context) bool {
	if g.open() {
		return false
	}
	g.mu.Lock()
	answered := g.answered
	g.mu.Unlock()
	if !g.open() && !g.paused.Load() { // ask again: the first check may have ended before answered was read
		select {
		case <-answered:
		case <-ctx.Done():
		}
	}
	return g.timeLeft() <= 0
}

// run checks the durable on demand. During a pause it keeps checking for as long as deliveries wait.
func (g *pauseGate) run(ctx, handlers context.Context) {
	var again <-chan time.Time
	var since time.Time // when the pause was first seen
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.ask:
		case <-again:
			again = nil
			if g.stopIfIdle() {
				continue
			}
		}
		var err error
		if g.timeLeft() < pauseRecheckMargin {
			var until time.Time
			until, err = g.check(ctx)
			switch {
			case err != nil:
				g.paused.Store(false) // the state is unknown: the next waiting delivery checks again
			case until.IsZero():
				g.notPausedAt(time.Since(g.r.began))
			default:
				if !g.paused.Swap(true) {
					since = time.Now()
				}
				// Set paused before this. Otherwise the gate could end up both open and paused. It would then skip its
				// next check and never schedule another.
				g.openUntil.Store(0)
				again = time.After(max(min(time.Since(since)/16, maxPausedPoll, until.Sub(g.r.bus.Now())), minPausedPoll))
				g.r.slots.signalFreed()
			}
		}
		g.mu.Lock()
		close(g.answered)
		g.answered = make(chan struct{})
		g.mu.Unlock()
		g.r.slots.mu.Lock()
		g.r.slots.startLocked(handlers)
		g.r.slots.mu.Unlock()
		if err != nil && ctx.Err() == nil {
			if g.r.bus.Conn.IsConnected() { // a lost connection is logged once, elsewhere
				g.r.logFault(err).Msg("cannot check whether the subscription is paused: handlers wait until the check succeeds")
			}
			retry.Sleep(ctx, pullRetryDelay)
		}
	}
}

// stopIfIdle stops polling a paused durable if no delivery is waiting. The gate stays closed until the next delivery or
// check.
func (g *pauseGate) stopIfIdle() bool {
	g.r.slots.mu.Lock()
	defer g.r.slots.mu.Unlock()
	idle := g.r.slots.waiting.isEmpty() && len(g.r.suspects.waiting) == 0
	if idle {
		g.paused.Store(false)
	}
	return idle
}

// check returns the end of the durable's pause, or zero if it is not paused. A slow "not paused" may be out of date, so
// check then asks a second time. It accepts the second response however late it is, so that a slow server does not stop
// the handlers.
func (g *pauseGate) check(ctx context.Context) (until time.Time, err error) {
	asked := time.Now()
	if until, err = g.pausedUntil(ctx); err == nil && until.IsZero() && time.Since(asked) > pauseRecheckMargin {
		return g.pausedUntil(ctx)
	}
	return until, err
}

// pausedUntil returns the end of the pause, or zero if there is none. If the durable is missing, it uses the
// checkpoint.
func (g *pauseGate) pausedUntil(ctx context.Context) (until time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	r := g.r
	durable := g.r.durableName()
	info, err := r.registry.DurableInfo(ctx, durable)
	switch {
	case errors.Is(err, jetstream.ErrConsumerNotFound), errors.Is(err, jetstream.ErrStreamNotFound):
		var checkpoint meshtype.Checkpoint
		_, _, err = r.registry.Checkpoints.Load(ctx, durable, &checkpoint)
		if checkpoint.PausedUntil.After(r.bus.Now()) {
			until = checkpoint.PausedUntil
		}
		if errors.Is(err, jetstream.ErrStreamNotFound) { // the pause was lost with the store
			err = nil
		}
	case err == nil && info.Paused:
		until = r.bus.Now().Add(info.PauseRemaining)
	}
	return until, err
}
