package consume

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/limiter"
	"jetmesh/internal/natsx/roster"
)

// A delivery is one message that a runner has received and not yet acked, nak'd or terminated.
type delivery struct {
	facts

	r             *runner
	memory        int             // bytes that the message occupies
	activeIndex   int             // 1 + the index in heartbeats.active; 0 if it is not listed
	revision      uint64          // the record's KV revision
	readAt        time.Time       // when the process got the message's content
	interruptions uint64          // the runner's count of disconnects and stalls when the message arrived
	streamCreated time.Time       // creation time of the stream that delivered the message
	incarnation   uint64          // changes when the durable is recreated; see [recall.Member.Incarnation]
	deadline      atomic.Int64    // when to abandon the handler, in nanoseconds since the runner began; 0 if none runs
	failure       *invoke.Failure // the handler's result; nil for success
	permit        *limiter.Permit // set while the delivery holds a share of the subscription's Limit
	firstCall     Call            // saves the usual event an allocation
	span          trace.Span      // the handler's span; nil without tracing

	isRepeat        bool // an earlier delivery of a head may have run its handler
	predatesRestart bool // an earlier run of the server may have delivered the message
	starved         bool // it has waited in vain for a connection
	passesOn        bool // its previous delivery has, here; another nak reaches the next process in turn

	kept        atomic.Pointer[settlement] // see [delivery.keepWhileHanging]
	hasReturned atomic.Bool                // the abandoned handler has ended

	connection connection                       // set while a transactional handler holds a database connection
	awaitsNote atomic.Bool                      // a transactional handler's run is inserting its inbox note
	committing atomic.Bool                      // a transactional handler has succeeded, and its commit has begun
	repeat     atomic.Pointer[handlerdb.Repeat] // see [handlerdb.Recall.NoteRepeat]
	runSuffix  string                           // see [facts.suffix]; set before the deadline, after which the record may change
	ownSuffix  atomic.Pointer[string]           // see [handlerdb.Recall.SetApart]
	share      slotShare
	counted    bool // in the prefetch; the slots' mutex guards it

	mu              sync.Mutex
	seat            *gather.Seat // nil without batch handlers; written only by the delivery's goroutine
	settling        bool         // settling has begun, after the handler returned or was abandoned
	slotState       slotState
	reportedWorking bool // the outbox was told that this process is working on the event
	turn            turn

	cancel    context.CancelCauseFunc // ends the handler's context; set before deadline
	cancelled roster.CancelResult     // "" unless an operator has cancelled the run; mu guards it
}

// newDelivery returns a delivery that has no message yet.
func (r *runner) newDelivery() *delivery {
	return &delivery{r: r, facts: facts{sub: r.sub, names: r.bus.Names, instance: r.bus.Instance, startedAt: time.Now()}}
}

// handle runs the message's handler, settles it, and returns the worker's next task. handlers is the context that the
// runner cancels to stop its handlers.
func (d *delivery) handle(handlers context.Context, w worker) (next task) {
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

// faultPoint is called between the steps of a delivery. Crash tests set it, before anything runs, to kill the process
// there.
var faultPoint func(name string)

func reachFaultPoint(name string) {
	if faultPoint != nil {
		faultPoint(name)
	}
}
