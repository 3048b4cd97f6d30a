package consume

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/invoke"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A delivery is one message in the hands of a runner, from the moment it was taken until
// it was answered.
type delivery struct {
	r         *runner
	msg       message
	meta      metadata
	pulled    pulled // msg, of an unordered subscription
	place     int    // 1 + its index in the runner's active; 0: none
	event     event.Event
	record    *meshtype.Record // nil while the event never failed here
	revision  uint64           // of the record
	attempt   int
	startedAt time.Time
	signs     uint64          // of the runner, when the message was taken
	stream    time.Time       // when the stream was created that it came from
	deadline  atomic.Int64    // nanoseconds after the runner began; then a running handler is given up; 0 while none runs
	failure   *invoke.Failure // what the handler came to; nil for success
	held      *held           // msg, of an ordered subscription
	lane      *lane           // its place there
	permit    *permit         // of the subscription's Limit, while it holds one
	note      string          // of the handler, see mesh.Delivery.Note
	span      trace.Span      // of the handler's run; nil without tracing

	connection connection // of a Once handler, while it holds one
	passedOver bool       // by a tap: the next event of its aggregate need not wait for the ack

	mu       sync.Mutex
	over     bool // somebody settles it: the handler's return, or the watch
	standing standing
	shown    bool // the row says who works on it
}

// run handles the message and settles it. handlers ends when the runner cuts handlers off. It returns the worker's next task.
func (d *delivery) run(handlers context.Context, w worker) (next task) {
	called := d.prepare(handlers)
	var left worker
	defer func() { next = d.end(handlers, called, left) }() // deferred, since a handler may end its goroutine
	if called {
		d.call(handlers)
	}
	left = w
	return next
}

// end settles the handler's result, unless the delivery is already settled, and frees its slot.
func (d *delivery) end(handlers context.Context, called bool, left worker) task {
	d.connection.release()
	d.releasePermit()
	d.mu.Lock()
	late, standing := d.over, d.standing
	d.over = true
	d.mu.Unlock()
	switch {
	case late:
		d.r.noteHung(d, false)
		d.r.log.Warn().Str("event_id", d.event.ID).Dur("after", time.Since(d.startedAt)).Msg("an abandoned handler has returned")
	case called:
		fault("handled")
		if d.record != nil || d.failure != nil && !d.failure.Postponed {
			standing = d.r.leaveSlot(handlers)
		}
		d.settle(handlers, d.failure)
	}
	next := d.r.release(task{d, handlers}, standing, called && !late && d.failure == nil || d.passedOver, left)
	if !late {
		d.r.running.Done()
	}
	return next
}

// abandon settles a delivery whose handler does not return. The handler's goroutine cannot be
// stopped; as many of them as the subscription's Concurrency are tolerated beside the
// running ones, beyond that they keep their slot.
func (d *delivery) abandon(handlers context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over || d.deadline.Load() == 0 {
		return
	}
	d.over = true
	d.r.noteHung(d, true)
	if d.r.giveUp(handlers) {
		d.standing = givenUp
	}
	d.r.log.Error().Str("event_id", d.event.ID).Str("type", d.event.Type).
		Msg("handler ignores its context and was abandoned; its goroutine still runs")
	go func() {
		defer d.r.running.Done()
		d.settle(handlers, invoke.Failed(event.CodeTimeout, "handler did not return within %s and ignores its context", d.r.sub.Timeout))
	}()
}

// prepare reads the event and decides whether the handler is to run. When it is not, the
// message was dealt with.
func (d *delivery) prepare(ctx context.Context) (call bool) {
	if !d.load(ctx) {
		return false
	}
	var err error
	if d.meta, err = d.msg.Metadata(); err != nil {
		d.r.log.Error().Err(err).Msg("message without JetStream metadata")
		d.r.forget(d)
		return false
	}
	d.r.meters.delivery(d.meta.NumDelivered)
	if d.event, err = event.ParseMessage(d.msg.Headers(), d.msg.Data()); err != nil {
		d.reject(ctx, err)
		return false
	}
	if d.skips() || d.queued() {
		d.finish(ctx, settled{answer: message.Ack})
		return false
	}
	d.adapt()
	d.attempt = d.event.LastAttempt + 1
	return d.admit(ctx)
}

// call runs the handler and turns whatever it does into a failure or none.
func (d *delivery) call(handlers context.Context) {
	h, ok := d.r.sub.Handler(&d.event)
	if !ok {
		d.failure = d.r.pool.unhandled(handlers, d.r.sub, &d.event)
		if d.held != nil && d.held.tries > 0 { // not at the first try: a process first does what it can, or two would only take turns
			d.r.order.lease.succession.offer(&d.event)
		}
		return
	}
	d.startedAt = time.Now()
	d.deadline.Store(int64(time.Since(d.r.began) + d.r.sub.Timeout + abandonAfter))
	if d.held != nil && !d.r.order.mayCall(d) {
		d.failure = invoke.Failed(event.CodeError, "not started: another process may be the active one") // cut off, no attempt
		return
	}
	if d.permit != nil {
		d.r.limiter.use(d.permit)
	}
	ctx := d.connection.attach(d.startSpan(d.event.TraceContext(handlers)))
	defer d.ran()
	invoke.Try(ctx, d.r.sub.Timeout, &d.failure, func(ctx context.Context) error {
		return h(ctx, Call{
			Event: &d.event, Subscription: d.r.sub.Name,
			Attempt: d.attempt, Redelivered: d.meta.NumDelivered > 1, Note: &d.note, Stopping: d.r.stopping, PublishedAt: d.publishedAt(),
		})
	})
}

func (d *delivery) publishedAt() time.Time {
	if strings.HasPrefix(strings.TrimPrefix(d.msg.Subject(), d.r.bus.Names.Prefix()), ".replay.") {
		return time.Time{}
	}
	return d.meta.Timestamp
}

// faultPoint is called between the steps of a delivery, where a process may end. Only tests that
// end it there set it, before anything runs.
var faultPoint func(name string)

func fault(name string) {
	if faultPoint != nil {
		faultPoint(name)
	}
}
