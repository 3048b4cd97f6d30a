package consume

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// abandonAfter is the time that a handler gets, once its context ended at the timeout, to return by itself.
const abandonAfter = 2 * time.Second

// A runner is one subscription at work.
type runner struct {
	pool *Pool
	// The pool's, for short.
	bus      *bus.Bus
	ledger   *ledger.Ledger
	registry *registry.Registry
	dead     *deadletter.Store

	sub       *Subscription
	log       zerolog.Logger
	began     time.Time
	consumer  jetstream.Consumer
	binds     int // attempts to bind the durable
	failedIDs failedIDs
	order     *order   // nil unless the subscription is ordered
	limiter   *limiter // nil unless it has a Limit
	gate      *pauseGate
	meters    subscriptionMeters

	running  sync.WaitGroup  // what was started and is not settled
	freed    chan struct{}   // told when there is more room for messages
	stopping <-chan struct{} // closed when no more messages are taken
	again    chan error      // told why the durable must be bound again
	outdated chan struct{}   // told when another runner must take this one's place
	round    atomic.Uint64   // of consuming
	taken    atomic.Uint64   // messages
	idle     idle            // the supervisor's
	prefetch prefetch

	starvation starvation

	mu        sync.Mutex
	active    []*delivery // taken and not answered yet
	waiting   []*delivery // of those, the ones for which no slot is free
	busy      int         // slots that are taken, of Concurrency
	storing   int         // deliveries that have left their slot and store their record
	charged   int         // bytes of the active deliveries, if the subscription has a budget
	charging  bool        // the runner has joined its subscription's budget
	workers   workers
	abandoned int                    // handlers that ignored their timeout and still run, without a slot
	hung      map[*delivery]struct{} // those, and the ones that keep their slot
	stream    time.Time              // when the stream was created that the durable is bound in
	suspect   *delivery              // the one that may kill this process
	suspects  []waitingSuspect       // wait for their turn, without a slot
	stopped   bool
	lastBeat  time.Time
	lapses    uint64 // times that lastBeat lay further back than AckWait
}

// runnerOf returns a runner that can bind the subscription's durable. Use newRunner for one that takes messages.
func (pool *Pool) runnerOf(sub *Subscription, log zerolog.Logger) *runner {
	return &runner{pool: pool, bus: pool.bus, ledger: pool.ledger, registry: pool.registry, dead: pool.dead, sub: sub, log: log}
}

func newRunner(pool *Pool, sub *Subscription) *runner {
	r := pool.runnerOf(sub, pool.bus.Log.With().Str("subscription", sub.Name).Logger())
	r.freed, r.again, r.outdated = make(chan struct{}, 1), make(chan error, 1), make(chan struct{}, 1)
	r.began, r.lastBeat = time.Now(), time.Now()
	r.meters, r.hung = pool.meters.of(sub), map[*delivery]struct{}{}
	r.gate = newPauseGate(r)
	r.warnOfSharedConnection()
	if sub.Limit != (meshtype.Limit{}) {
		r.limiter = newLimiter(r)
	}
	if sub.Ordered {
		r.order = newOrder(r)
		pool.decided.OnDecision(sub.Name, r.order.decided)
	}
	return r
}

// run takes messages until ctx ends and returns when every handler did, or DrainTimeout
// after that.
func (r *runner) run(ctx context.Context) {
	handlers, cutOff := context.WithCancel(sibling.WithPaused(context.WithoutCancel(ctx), r.gate.closed))
	defer cutOff()
	r.stopping = ctx.Done()
	if r.sub.Budget != nil {
		defer r.joinBudget()()
	}
	watching, stopWatching := context.WithCancel(handlers)
	var watch sync.WaitGroup
	watch.Go(func() { r.heartbeat(watching, handlers) })
	watch.Go(func() { r.supervise(watching) })
	watch.Go(func() { r.gate.run(watching, handlers) })
	if r.order != nil {
		watch.Go(func() { r.order.keep(watching, handlers) })
	}
	if r.limiter != nil {
		watch.Go(func() { r.limiter.run(watching) })
	}
	defer watch.Wait()
	defer stopWatching()

	for ctx.Err() == nil {
		var term context.Context // of an ordered subscription
		if r.order != nil {
			if term = r.order.await(ctx); term == nil {
				break
			}
		}
		if err := r.consume(ctx, handlers, term); errors.Is(err, errOutdated) {
			<-ctx.Done()
		} else if err != nil && ctx.Err() == nil {
			bus.LogFault(r.log, err).Msg("consuming stopped, starting again")
			retry.Sleep(ctx, time.Second)
		}
	}

	r.stop()
	done := make(chan struct{})
	go func() { defer close(done); r.running.Wait() }()
	select {
	case <-done:
		return
	case <-time.After(r.pool.cfg.DrainTimeout):
	}
	cutOff() // from here on whatever a handler returns is not counted
	r.log.Warn().Dur("drain_timeout", r.pool.cfg.DrainTimeout).Msg("handlers cancelled at shutdown; their events will be redelivered")
	select {
	case <-done:
	case <-time.After(abandonAfter):
		for _, d := range r.snapshot() {
			d.abandon(handlers)
		}
		<-done
	}
}

// consume binds the durable if necessary and takes messages. It ends with the term, if there is one.
func (r *runner) consume(ctx, handlers, term context.Context) error {
	if r.consumer == nil {
		r.startRound()
		if err := r.bind(ctx); err != nil {
			return err
		}
		if r.order != nil && r.order.boundTo(r.consumer.CachedInfo().Created) {
			return nil
		}
	}
	err := r.pull(ctx, handlers, term)
	if err != nil {
		r.consumer = nil
	}
	return err
}

func (r *runner) durableName() string { return wire.DurableName(r.bus.Names, r.sub.kind(), r.sub.Name) }
