package consume

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/gather"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/limiter"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// abandonAfter is how long a handler may take to return after its context has timed out.
const abandonAfter = 2 * time.Second

// A runner runs one subscription: it pulls messages, calls handlers, and settles their results.
type runner struct {
	pool *Pool
	// Copied from the pool, for brevity.
	bus      *bus.Bus
	ledger   *ledger.Ledger
	registry *registry.Registry
	dead     *deadletter.Store

	sub        *Subscription
	log        zerolog.Logger
	began      time.Time
	consumer   jetstream.Consumer
	binds      int // attempts to bind the durable
	failedIDs  failedIDs
	lateChecks *rate.Limiter    // see maybeSentBefore
	limiter    *limiter.Limiter // nil unless the subscription has a Limit
	gatherer   *gather.Gatherer // nil unless a handler takes batches
	gate       *pauseGate
	events     streamread.Handle
	recall     *recall.Member
	meters     subscriptionMeters

	running  sync.WaitGroup  // deliveries that have started and are not settled
	stopping <-chan struct{} // closed when the runner stops pulling
	rebind   chan error      // receives the reason why the durable must be bound again
	outdated chan struct{}   // signalled when a new runner must replace this one
	round    atomic.Uint64   // counts the times that the runner has bound its durable
	taken    atomic.Uint64   // messages received
	stall    stallDetector   // detects a durable that stops delivering; used only by supervise

	fewAcksPending atomic.Bool               // the server has lowered the durable's MaxAckPending, so late acks would slow it
	streamCreated  atomic.Pointer[time.Time] // creation time of the stream in which the durable is bound
	durableCreated atomic.Pointer[time.Time]

	slots      slots
	suspects   crashSuspects
	heartbeats heartbeats
	budget     budgetShare
	hung       hungHandlers
	load       loadMeter
	busy       atomic.Pointer[roster.Busy]
	sawLongRun time.Time // only noteBusy uses it
	starvation starvation
	delayed    delayedMessages
	handedBack handedBack
	server     serverRun

	postponements, lateSuccesses rate.Sometimes // pace their log
}

// newBindOnlyRunner returns a runner that can only bind the subscription's durable. Use newRunner for a runner that
// also takes messages.
func (pool *Pool) newBindOnlyRunner(sub *Subscription, log zerolog.Logger) *runner {
	return &runner{lateChecks: rate.NewLimiter(lateChecksRate, lateChecksAtOnce), pool: pool, bus: pool.bus, ledger: pool.ledger, registry: pool.registry, dead: pool.dead, sub: sub, log: log}
}

func newRunner(pool *Pool, sub *Subscription) *runner {
	r := pool.newBindOnlyRunner(sub, pool.bus.Log.With().Str("subscription", sub.Name).Logger())
	r.rebind = make(chan error, 1)
	r.outdated = make(chan struct{}, 1)
	r.began = time.Now()
	r.noteWorking()
	r.meters = pool.meters.forSubscription(sub)
	r.postponements.Interval = time.Minute
	r.lateSuccesses.Interval = time.Minute
	r.slots.r = r
	r.slots.freed = make(chan struct{}, 1)
	r.slots.surplus.blocked = make(chan struct{}, 1)
	r.slots.shares = newSlotShares(sub)
	r.heartbeats.ackWait = sub.AckWait
	r.suspects.slots = &r.slots
	r.budget.shared = sub.Budget
	r.recall = r.newRecall()
	r.gate = newPauseGate(r)
	r.events = streamread.Handle{JS: r.bus.JS, Stream: r.bus.Names.EventsStream()}
	r.warnOfSharedConnection()
	r.warnOfMissingUnits()
	if sub.Limit != (mesh.Limit{}) {
		r.limiter = limiter.New(limiter.Config{
			Subscription: sub.Name, Limit: sub.Limit, AckWait: sub.AckWait,
			Bus: r.bus, Bucket: r.registry.Checkpoints.Bucket, LogFault: r.logFault,
		})
	}
	if sub.Batches != nil {
		r.gatherer = r.newGatherer()
	}
	pool.decided.OnDecision(sub.Name, r.recallDecided)
	return r
}

// run pulls messages until ctx ends. It returns when all handlers have returned, or after DrainTimeout.
func (r *runner) run(ctx context.Context) {
	handlers, cutOff := context.WithCancel(logging.With(context.WithoutCancel(ctx), &r.log))
	defer cutOff()
	r.stopping = ctx.Done()
	defer r.budget.join()()
	watching, stopWatching := context.WithCancel(handlers)
	var watch sync.WaitGroup
	watch.Go(func() { r.heartbeat(watching, handlers) })
	watch.Go(func() { r.supervise(watching) })
	watch.Go(func() { r.recall.Run(watching) })
	watch.Go(func() { r.gate.run(watching, handlers) })
	if len(r.sub.ReadModels) > 0 {
		watch.Go(func() { r.keepReadModels(ctx) })
	}
	if len(r.sub.Topics) > 0 && len(r.sub.Databases) > 0 {
		watch.Go(func() { r.markWriters(watching) })
	}
	if r.sub.FairBy != "" {
		watch.Go(func() { r.slots.growSurplusInStalls(watching) })
	}
	// The limiter outlives cutOff, so that it gives back the slots of cancelled handlers.
	limiting, stopLimiting := context.WithCancel(context.WithoutCancel(handlers))
	if r.limiter != nil {
		watch.Go(func() { r.limiter.Run(limiting) })
	}
	defer watch.Wait()
	defer stopWatching()
	defer stopLimiting()

	for ctx.Err() == nil {
		if err := r.consume(ctx, handlers); errors.Is(err, errRunnerOutdated) {
			<-ctx.Done()
		} else if err != nil && ctx.Err() == nil {
			r.logFault(err).Msg("consuming stopped, starting again")
			retry.Sleep(ctx, time.Second)
		}
	}

	r.slots.stop()
	done := make(chan struct{})
	go func() { defer close(done); r.running.Wait() }()
	select {
	case <-done:
		return
	case <-time.After(r.pool.cfg.DrainTimeout):
	}
	cutOff() // from here on, a handler's result does not count as an attempt
	r.log.Warn().Dur("drain_timeout", r.pool.cfg.DrainTimeout).Msg("handlers cancelled at shutdown; their events will be redelivered")
	select {
	case <-done:
	case <-time.After(abandonAfter):
		for _, d := range r.heartbeats.list() {
			d.abandon(handlers)
		}
		<-done
	}
}

// consume binds the durable if necessary, and pulls messages.
func (r *runner) consume(ctx, handlers context.Context) error {
	if r.consumer == nil {
		r.startRound()
		r.pool.bindings[r.sub.Name].checkSoon() // NATS may have lost the binding too
		if err := r.bind(ctx); err != nil {
			return err
		}
	}
	err := r.pull(ctx, handlers)
	if err != nil {
		r.consumer = nil
	}
	return err
}

func (r *runner) durableName() string { return r.bus.Names.OwnerDurable(r.sub.Name) }

// streamCreatedAt returns the creation time of the stream that the runner pulls from now. It is zero before the first bind.
func (r *runner) streamCreatedAt() time.Time {
	if created := r.streamCreated.Load(); created != nil {
		return *created
	}
	return time.Time{}
}
