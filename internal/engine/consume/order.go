package consume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// order is what an ordered subscription needs beside its runner.
//
// # Why the order holds
//
// One process at a time has the subscription's lease and takes messages; each start of a handler
// is preceded by a look at the clock, so a process that was stopped and goes on starts nothing.
// It holds each message until it is acked, and hands none back: a head waits for its next attempt here, and its followers
// behind it. JetStream therefore delivers in the order of the stream, except what a process that ended, or a broken
// connection, had left unanswered: that comes again, in any order, when the holder recalls it or AckWait has passed. Until
// all of it has come, the process is taking over: it takes messages and starts none:
//
//   - A new holder notes how many messages wait for an answer, and up to where was delivered. It
//     has seen them all when it holds as many of that range, or AckWait has passed.
//   - Deliveries are numbered without a gap. Where one is missing, another process took it, or it
//     was lost on its way, and a takeover begins anew; it ends when as many messages are held as the
//     server says are unanswered.
//   - If the count stays short, because a former holder has acked some meanwhile, the holder counts
//     anew as a new holder would.
//
// The runner's mutex guards it.
type order struct {
	r     *runner
	lease lease // of the keeping goroutine alone
	terms chan context.Context

	stream   jetstream.Stream
	durable  time.Time       // when the durable was made
	term     context.Context // nil: this process is not the active one
	end      context.CancelFunc
	ends     expiry.Deadline
	lanes    lanes
	takeover *takeover
	last     uint64    // number of the last delivery
	again    time.Time // when something was delivered again last
	slowLane time.Time // when a long lane was last found slow
	wake     chan struct{}
	running  map[laneKey]int // handlers, with those that were given up and those of earlier terms
}

func newOrder(r *runner) *order {
	return &order{
		r: r, lease: newLease(r), terms: make(chan context.Context),
		lanes: newLanes(), wake: make(chan struct{}, 1), running: map[laneKey]int{},
	}
}

// events opens the events stream, once.
func (o *order) events(ctx context.Context) (jetstream.Stream, error) {
	o.r.mu.Lock()
	opened := o.stream
	o.r.mu.Unlock()
	if opened != nil {
		return opened, nil
	}
	s, err := o.r.bus.JS.Stream(ctx, o.r.bus.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("mesh: open stream %s: %w", o.r.bus.Names.EventsStream(), err)
	}
	o.r.mu.Lock()
	defer o.r.mu.Unlock()
	o.stream = s
	return s, nil
}

// await waits until this process is the active one; nil if ctx ended.
func (o *order) await(ctx context.Context) context.Context {
	select {
	case term := <-o.terms:
		return term
	case <-ctx.Done():
		return nil
	}
}

// keep seeks the lease, and serves while it has it, until ctx ends, when no handler runs any more.
func (o *order) keep(ctx, handlers context.Context) {
	for ctx.Err() == nil {
		ends, orderly, ok := o.lease.acquire(ctx, func(err error) {
			bus.LogFault(o.r.log, err).Msg("cannot acquire the lease of an ordered subscription, retrying")
		})
		if !ok {
			return
		}
		o.r.log.Info().Uint64("epoch", o.lease.doc.Epoch).Bool("orderly", orderly).Msg("this process is the active one of an ordered subscription")
		o.serve(ctx, handlers, ends, orderly)
	}
}

// serve is one term.
func (o *order) serve(ctx, handlers context.Context, ends expiry.Deadline, orderly bool) {
	term, cutOff := context.WithCancel(handlers) // of the handlers, which a shutdown may cut off before the lease is given up
	working, stop := context.WithCancel(ctx)
	end := func() { cutOff(); stop() }
	defer end()
	o.r.mu.Lock()
	o.ends = ends
	o.r.mu.Unlock()
	var wg sync.WaitGroup
	wg.Go(func() { defer end(); o.renew(working) })
	wg.Go(func() {
		if !o.begin(working, term, end, orderly) {
			return
		}
		wg.Go(func() { o.pace(working) })
		wg.Go(func() { o.resolve(working) })
		for working.Err() == nil {
			select {
			case o.terms <- term:
			case <-working.Done():
			}
		}
	})
	wg.Wait()
	if ctx.Err() != nil {
		o.handOver()
	} else {
		o.r.log.Warn().Msg("the lease of an ordered subscription was lost; its handlers were cancelled, their events will be redelivered")
	}
	end()
	o.clear()
}

// renew keeps the lease until it is lost or ctx ends.
func (o *order) renew(ctx context.Context) {
	pause := leaseRenew
	for retry.Sleep(ctx, pause) == nil {
		o.r.mu.Lock()
		ends, waiting := o.ends, o.followersLocked()
		o.r.mu.Unlock()
		if ends.Passed() {
			return
		}
		ends, err := o.lease.renew(ctx, ends, waiting)
		if errors.Is(err, meshtype.ErrConflict) {
			return
		}
		pause = leaseRenew
		if err != nil {
			pause = leaseRetry
		}
		o.r.mu.Lock()
		o.ends = ends
		o.r.mu.Unlock()
	}
}

// void ends the term because the held messages may differ from the server's.
func (o *order) void(why error) {
	o.r.mu.Lock()
	defer o.r.mu.Unlock()
	if o.term != nil && o.term.Err() == nil {
		o.r.log.Warn().Err(why).Msg("ordered subscription restarting")
		o.end()
	}
}

// boundTo notes the durable that messages come from. It reports whether the durable has changed, which invalidates the held messages.
func (o *order) boundTo(created time.Time) bool {
	o.r.mu.Lock()
	before := o.durable
	o.durable = created
	o.r.mu.Unlock()
	if before.IsZero() || before.Equal(created) {
		return false
	}
	o.void(errors.New("the durable was recreated"))
	return true
}

// clear ends the term: the held messages are redelivered.
func (o *order) clear() {
	o.r.mu.Lock()
	defer o.r.mu.Unlock()
	o.term, o.takeover, o.lanes, o.r.waiting = nil, nil, newLanes(), nil
	o.r.tellFreed()
}

// handOver gives everything back, in order, and lets the next process go on.
func (o *order) handOver() {
	o.r.mu.Lock()
	var back []*held
	for _, h := range o.lanes.inOrder() {
		if h.by == nil && !h.passed {
			back = append(back, h)
		}
	}
	o.lanes = newLanes()
	o.r.mu.Unlock()
	for _, h := range back {
		if err := h.Nak(); err != nil {
			break // it comes again after AckWait
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), natsconn.PublishTimeout)
	defer cancel()
	if err := o.lease.release(ctx); err != nil {
		o.r.log.Debug().Err(err).Msg("cannot release the lease")
	}
}
