package consume

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/cloudevent"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A delivery is one message that a runner has received and not yet acked, nak'd or terminated.
type delivery struct {
	r             *runner
	msg           message
	meta          metadata
	pulled        pulledMsg // backs msg in an unordered subscription, to save an allocation
	activeIndex   int       // 1 + the index in heartbeats.active; 0 if it is not listed
	event         event.Event
	record        *meshtype.Record // nil if the event has never failed at this subscription
	revision      uint64           // the record's KV revision
	attempt       int
	startedAt     time.Time
	readAt        time.Time       // when the process got the message's content
	interruptions uint64          // the runner's count of disconnects and stalls when the message arrived
	streamCreated time.Time       // creation time of the stream that delivered the message
	incarnation   uint64          // changes when the durable is recreated; see [recall.Member.Incarnation]
	deadline      atomic.Int64    // when to abandon the handler, in nanoseconds since the runner began; 0 if none runs
	failure       *invoke.Failure // the handler's result; nil for success
	ordered       *orderedMsg     // the buffered message behind msg; ordered subscriptions only
	lane          *aggregateQueue // the queue of the event's aggregate; ordered subscriptions only
	permit        *permit         // set while the delivery holds a share of the subscription's Limit
	note          string          // the text that the handler gave to mesh.Delivery.Note
	span          trace.Span      // the handler's span; nil without tracing

	connection connection             // set while a transactional handler holds a database connection
	inbox      atomic.Pointer[string] // set by outbox.FirstDelivery; atomic, as an abandoned handler may still set it
	half       *gather.Half           // set once the event's batch was split
	passedOver bool                   // no handler ran, so the aggregate's next event need not wait for the ack
	counted    bool                   // in the prefetch; the slots' mutex guards it

	mu              sync.Mutex
	seat            *gather.Seat // nil without batch handlers; written only by the delivery's goroutine
	settling        bool         // settling has begun, after the handler returned or was abandoned
	slotState       slotState
	reportedWorking bool // the outbox was told that this process is working on the event
}

// run handles the message, settles it, and returns the worker's next task. handlers is the context that the runner
// cancels to stop its handlers.
func (d *delivery) run(handlers context.Context, w worker) (next task) {
	called := d.prepare(handlers)
	var freeWorker worker
	defer func() { next = d.end(handlers, called, freeWorker) }() // deferred, because a handler may call runtime.Goexit
	for called {
		d.call(handlers)
		if !d.leaveSplitBatch(handlers) {
			break
		}
		called = false // a panic in admit must not settle the event as a success
		called = d.admit(handlers)
	}
	freeWorker = w
	return next
}

// end settles the handler's result and frees the delivery's slot. If the handler was abandoned, the delivery is already
// settled. end returns the next task for freeWorker, which is nil if the handler called runtime.Goexit.
func (d *delivery) end(handlers context.Context, called bool, freeWorker worker) task {
	d.connection.release()
	d.releasePermit()
	d.mu.Lock()
	abandoned, state := d.settling, d.slotState
	d.settling = true
	d.mu.Unlock()
	switch {
	case abandoned:
		d.r.hung.remove(d)
		d.r.log.Info().Str("event_id", d.event.ID).Dur("after", time.Since(d.startedAt)).Msg("an abandoned handler has returned")
	case called:
		reachFaultPoint("handled")
		if d.record != nil || d.failure != nil && !d.failure.Postponed {
			state = d.r.slots.leaveSlot(handlers)
		}
		d.settle(handlers, d.failure)
	}
	next := d.r.slots.release(task{d, handlers}, state, called && !abandoned && d.failure == nil || d.passedOver, freeWorker)
	if !abandoned {
		d.r.running.Done()
	}
	return next
}

// abandon settles a delivery as timed out when its handler does not return. A goroutine cannot be stopped, so the
// handler keeps running. Up to Concurrency abandoned handlers give up their slots; any further ones keep theirs.
func (d *delivery) abandon(handlers context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settling || d.deadline.Load() == 0 {
		return
	}
	d.settling = true
	d.r.hung.add(d)
	if d.seat != nil {
		d.seat.Abandon()
	}
	if d.r.slots.abandonSlot(handlers) {
		d.slotState = abandonedHandler
	}
	d.r.log.Error().Str("event_id", d.event.ID).Str("type", d.event.Type).
		Msg("handler ignores its context and was abandoned; its goroutine still runs")
	go func() {
		defer d.r.running.Done()
		d.settle(handlers, invoke.Failed(event.CodeTimeout, "handler did not return within %s and ignores its context", d.r.sub.Timeout))
	}()
}

// prepare parses the event and reports whether to call the handler. If it returns false, the message needs no further
// work.
func (d *delivery) prepare(ctx context.Context) (call bool) {
	if !d.load(ctx) {
		return false
	}
	var err error
	if d.meta, err = d.msg.Metadata(); err != nil {
		d.r.log.Error().Err(err).Msg("message without JetStream metadata")
		d.r.slots.forget(d)
		return false
	}
	d.r.meters.delivery(d.meta.NumDelivered)
	if d.event, err = event.ParseMessage(d.msg.Headers(), d.msg.Data()); err != nil {
		d.reject(ctx, err)
		return false
	}
	if d.shouldSkip() || d.deliveredByQueue() {
		d.finish(ctx, settlement{answer: message.Ack})
		return false
	}
	d.resetForTap()
	d.attempt = d.event.LastAttempt + 1
	return d.admit(ctx)
}

// call runs the handler and stores its result in d.failure.
func (d *delivery) call(handlers context.Context) {
	if f := d.r.pool.tooLarge(&d.event); f != nil {
		d.failure = f
		return
	}
	h, ok := d.r.sub.Handler(&d.event)
	if !ok {
		d.failure = d.r.pool.unhandled(handlers, d.r.sub, &d.event)
		// Offer the lease to a process that has the handler, but only on a retry. Otherwise two processes would pass
		// the lease back and forth.
		if d.ordered != nil && d.ordered.tries > 0 {
			d.r.order.lease.handover.offer(&d.event)
		}
		return
	}
	if r := d.record; r != nil && len(r.Attempts) > 0 && r.Attempts[len(r.Attempts)-1].ErrorCode == sibling.CodeCommittedEarly {
		handlers = sibling.AfterEarlyCommit(handlers)
	}
	last := d.lastAttempt() // once there is a deadline, abandon may change the record
	d.startedAt = time.Now()
	d.deadline.Store(int64(time.Since(d.r.began) + d.r.sub.Timeout + abandonAfter))
	if d.ordered != nil && !d.r.order.mayCall(d) {
		// The run counts as cancelled, not as an attempt.
		d.failure = invoke.Failed(event.CodeError, "not started: another process may be the active one")
		return
	}
	if d.permit != nil {
		d.r.limiter.use(d.permit)
	}
	if d.r.sub.Batches == nil {
		d.noteStart()
	}
	cause := lineage.Cause{ID: d.event.ID}
	if d.r.sub.Tap {
		cause.Tap = d.r.sub.Name
	}
	ctx := d.connection.attach(d.startSpan(d.event.TraceContext(lineage.Handling(handlers, cause, d))))
	defer d.finishRun()
	invoke.Try(ctx, d.r.sub.Timeout, &d.failure, func(ctx context.Context) error {
		return h(ctx, Call{
			Event: &d.event, Subscription: d.r.sub.Name, Inbox: &d.inbox, Clock: d.r.pool.bus, Log: &d.r.log,
			Attempt: d.attempt, MaxAttempts: last, Redelivered: d.mayHaveRun(), Note: &d.note, Stopping: d.r.stopping, PublishedAt: d.publishedAt(), Held: d,
		})
	})
	if d.failure == nil {
		d.doubtSuccess(handlers)
	}
}

// mayHaveRun reports whether a handler may have been called for the event before.
func (d *delivery) mayHaveRun() bool {
	sentAgain := d.event.Republished || d.publishedAt().IsZero()
	return d.meta.NumDelivered > 1 || d.attempt > 1 || sentAgain || d.half != nil
}

// doubtSuccess deals with a handler that returns nil after its context has ended, and so may have stopped early. After a
// timeout that still counts, because a handler that is always a little slow would otherwise exhaust its events.
func (d *delivery) doubtSuccess(handlers context.Context) {
	if handlers.Err() != nil {
		d.failure = invoke.Failed(event.CodeError, "the handler was cancelled")
		return
	}
	if time.Since(d.startedAt) >= d.r.sub.Timeout && len(d.r.sub.Databases) == 0 {
		d.r.lateSuccesses.Do(func() {
			advice.LateSuccess.Warn(&d.r.log).Str("event_id", d.event.ID).Msg("handler returned nil after its Timeout, so the event counts as handled: if it stopped early, return ctx.Err()")
		})
	}
}

// tooLarge returns a permanent failure if e is a stand-in for an event whose payload was too large to cross a leaf
// node's link. It returns nil for any other event.
func (pool *Pool) tooLarge(e *event.Event) *invoke.Failure {
	if e.ContentType != cloudevent.WithheldContentType {
		return nil
	}
	f := invoke.Failed(event.CodeTooLarge, "the event does not fit the max_payload of leaf node %s, %d bytes: raise it to one and a half times the hub's, and replay the event",
		pool.bus.Conn.ConnectedServerName(), pool.bus.Conn.MaxPayload())
	f.Permanent = true
	return f
}

func (d *delivery) publishedAt() time.Time {
	if strings.HasPrefix(strings.TrimPrefix(d.msg.Subject(), d.r.bus.Names.Prefix()), ".replay.") {
		return time.Time{}
	}
	return d.meta.Timestamp
}

// Origin implements [lineage.Handled].
func (d *delivery) Origin() lineage.Origin {
	e := &d.event
	stored := cmp.Or(e.LoggedAt, d.meta.Timestamp)
	return lineage.Origin{ID: cmp.Or(e.Headers[subscribers.IDHeader], e.ID), AggregateID: e.AggregateID, Time: e.Time, Age: d.r.pool.bus.Now().Sub(stored)}
}

// Header serves [lineage.Header].
func (d *delivery) Header(name string) string { return d.event.Headers[name] }

// faultPoint is called between the steps of a delivery. Crash tests set it, before anything runs, to kill the process
// there.
var faultPoint func(name string)

func reachFaultPoint(name string) {
	if faultPoint != nil {
		faultPoint(name)
	}
}
