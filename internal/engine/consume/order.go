package consume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// order holds the extra state of an ordered subscription's runner. The slots' mutex guards it.
//
// # Why the order holds
//
// Only the holder of the subscription's lease pulls messages. It checks its lease before it starts each handler, so a
// process that was frozen and resumes starts nothing. It keeps every message until the ack and naks none. A failed
// event waits in memory for its next attempt, and its aggregate's later events wait behind it. Since nothing is
// redelivered, JetStream delivers in stream order.
//
// The exception is messages that an earlier process or a broken connection left unacked. The server redelivers them in
// any order, when the holder recalls them or AckWait has passed. Until all have arrived the process is in a takeover,
// during which it pulls messages but starts no handler. The comment on [arrivals] says what ends a takeover.
type order struct {
	arrivals

	r       *runner
	lease   lease // used only by runUnderLease and its goroutines
	tenures chan context.Context

	stream         jetstream.Stream
	durableCreated time.Time       // creation time of the durable
	tenure         context.Context // ends when this process loses the lease; nil while it has none
	endTenure      context.CancelFunc
	leaseDeadline  expiry.Deadline
	lanes          aggregateQueues
	slowQueueAt    time.Time // when a long queue of one aggregate was last found to drain slowly
	wake           chan struct{}
	running        map[aggregateKey]int // running handlers by aggregate, even if abandoned or from an earlier lease
	// sources holds, by aggregate type, the outbox that the first published event came from. The entry becomes "" once
	// the warning about several outboxes was logged.
	sources map[string]string

	successes recentSuccesses // recently handled event ids; used only with HoldOnFailure

	cutOff atomic.Pointer[roster.Starved] // nil unless the active process cannot use its handlers' database
}

func newOrder(r *runner) *order {
	return &order{
		r: r, lease: newLease(r), tenures: make(chan context.Context),
		lanes: newAggregateQueues(), wake: make(chan struct{}, 1), running: map[aggregateKey]int{}, sources: map[string]string{},
	}
}

// events opens the events stream, once.
func (o *order) events(ctx context.Context) (jetstream.Stream, error) {
	o.r.slots.mu.Lock()
	opened := o.stream
	o.r.slots.mu.Unlock()
	if opened != nil {
		return opened, nil
	}
	s, err := o.r.bus.JS.Stream(ctx, o.r.bus.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("mesh: open stream %s: %w", o.r.bus.Names.EventsStream(), err)
	}
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	o.stream = s
	return s, nil
}

// await waits until this process holds the lease, and returns a context that ends with the lease. It returns nil if ctx
// ends.
func (o *order) await(ctx context.Context) context.Context {
	select {
	case tenure := <-o.tenures:
		return tenure
	case <-ctx.Done():
		return nil
	}
}

// runUnderLease acquires the lease and runs the subscription until the lease is lost. It repeats this until ctx ends.
// The caller must end ctx only after the last handler has returned.
func (o *order) runUnderLease(ctx, handlers context.Context) {
	for ctx.Err() == nil {
		ends, orderly, ok := o.lease.acquire(ctx, func(err error) {
			o.r.logFault(err).Msg("cannot acquire the lease of an ordered subscription, retrying")
		})
		if !ok {
			return
		}
		o.r.log.Info().Uint64("epoch", o.lease.doc.Epoch).Bool("orderly", orderly).Msg("this process is the active one of an ordered subscription")
		o.serve(ctx, handlers, ends, orderly)
	}
}

// serve runs the subscription for as long as this process holds the lease.
func (o *order) serve(ctx, handlers context.Context, ends expiry.Deadline, orderly bool) {
	for _, db := range o.r.sub.Databases { // the former holder may have left because it has found a loss
		o.r.pool.keepers.ForgetSessions(db)
	}
	// tenure is the handlers' context. A shutdown may cancel it before the lease is released.
	tenure, cutOff := context.WithCancel(handlers)
	working, stop := context.WithCancel(ctx)
	end := func() { cutOff(); stop() }
	defer end()
	o.r.slots.mu.Lock()
	o.leaseDeadline = ends
	o.r.slots.mu.Unlock()
	var wg sync.WaitGroup
	wg.Go(func() { defer end(); o.renew(working) })
	wg.Go(func() {
		if !o.beginTakeover(working, tenure, end, orderly) {
			return
		}
		wg.Go(func() { o.startDueRetries(working) })
		wg.Go(func() { o.completeTakeovers(working) })
		if len(o.r.sub.Databases) > 0 {
			wg.Go(func() { o.watchDatabases(working) })
		}
		for working.Err() == nil {
			select {
			case o.tenures <- tenure:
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
	pause := leaseRenewInterval
	for retry.Sleep(ctx, pause) == nil {
		o.r.slots.mu.Lock()
		ends := o.leaseDeadline
		waiting := o.followersLocked()
		o.r.slots.mu.Unlock()
		if ends.Passed() {
			return
		}
		o.lease.doc.CutOff = o.cutOff.Load() != nil
		ends, err := o.lease.renew(ctx, ends, waiting)
		if errors.Is(err, meshtype.ErrConflict) {
			return
		}
		pause = leaseRenewInterval
		if err != nil {
			pause = leaseRetryDelay
		}
		o.r.slots.mu.Lock()
		o.leaseDeadline = ends
		o.r.slots.mu.Unlock()
	}
}

// restart gives up this process's lease, because its buffered messages may be stale.
func (o *order) restart(why error) {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	o.restartLocked(why)
}

func (o *order) restartLocked(why error) {
	if o.tenure != nil && o.tenure.Err() == nil {
		o.r.log.Warn().Err(why).Msg("ordered subscription restarting")
		o.endTenure()
	}
}

// restartIfRecreated records the creation time of the durable that was just bound. If the durable was recreated since
// the previous bind, the buffered messages are invalid. It then restarts the subscription.
func (o *order) restartIfRecreated(created time.Time) {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	if !o.durableCreated.Equal(created) {
		o.restartLocked(errors.New("the durable was recreated"))
	}
	o.durableCreated = created
}

// clear drops the buffered messages after the lease has ended. The server redelivers them.
func (o *order) clear() {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	o.tenure = nil
	o.takeover = nil
	o.lanes = newAggregateQueues()
	o.r.slots.waiting.changeAll(func(t *tenant) { t.first, t.retries = nil, nil })
	o.r.slots.signalFreed()
}

// handOver naks all waiting messages in stream order, and releases the lease to the next process.
func (o *order) handOver() {
	o.r.slots.mu.Lock()
	var back []*orderedMsg
	for _, h := range o.lanes.inOrder() {
		if h.delivery == nil && !h.succeeded {
			back = append(back, h)
		}
	}
	o.lanes = newAggregateQueues()
	o.r.slots.mu.Unlock()
	for _, h := range back {
		if err := h.Nak(); err != nil {
			break // the server redelivers the rest after AckWait
		}
	}
	o.awaitLastAcks()
	ctx, cancel := context.WithTimeout(context.Background(), natsconn.PublishTimeout)
	defer cancel()
	if err := o.lease.release(ctx); err != nil {
		o.r.log.Debug().Err(err).Msg("cannot release the lease")
	}
}

// awaitLastAcks waits a moment for the acks that follow the last outcomes. The next holder would count those messages, and
// wait for them in vain.
func (o *order) awaitLastAcks() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for len(o.r.heartbeats.list()) > 0 && o.r.bus.Conn.IsConnected() && retry.Sleep(ctx, 5*time.Millisecond) == nil {
	}
}
