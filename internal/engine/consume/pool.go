package consume

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/semaphore"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/markkeeper"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
)

// A Pool runs the subscriptions of one mesh, each with a runner, and holds what the runners share.
type Pool struct {
	failures    lasterror.Streak // of the pool's own work, not of handlers
	inspections lasterror.Tasks  // by subscription
	denied      atomic.Bool      // the NATS user lacked a permission, and was not found to have them all since

	bus      *bus.Bus
	topology *topology.Manager
	ledger   *ledger.Ledger
	registry *registry.Registry
	dead     *deadletter.Store
	cfg      Config

	flood     logging.FailureLimiter
	decided   *ledger.DecisionWatcher
	outcomes  *outcomeWriter
	binding   *semaphore.Weighted // bounds concurrent binds to maxBinds
	recalls   *recall.Board
	registrar *subscriberRegistrar
	meters    meters
	handlers  handlerCache
	missing   missingHandlers
	notices   map[string]chan struct{} // by subscription name; signalled when an operator may have changed it

	boundDurables  sync.Map // by subscription name: the creation time of the durable that it has bound last
	declaredOrders sync.Map // the names of the subscriptions whose code has had its say on the order

	keepers  *markkeeper.Keepers         // nil until Run
	bindings map[string]*databaseBinding // by subscription name
	rewinds  rewindCache

	mu      sync.Mutex
	runners []*runner // nil until Run has created them
}

// Config is the part of mesh.Config that a [Pool] needs, with the defaults filled in.
type Config struct {
	DrainTimeout       time.Duration
	CheckpointInterval time.Duration
	MetricEventTypes   int
}

// New makes a pool. It starts nothing.
func New(b *bus.Bus, streams *topology.Manager, l *ledger.Ledger, reg *registry.Registry, dead *deadletter.Store, cfg Config) *Pool {
	pool := &Pool{
		bus: b, topology: streams, ledger: l, registry: reg, dead: dead, cfg: cfg,
		decided:   ledger.NewDecisionWatcher(l),
		binding:   semaphore.NewWeighted(maxBinds),
		registrar: newSubscriberRegistrar(b),
		recalls:   recall.NewBoard(b, reg),
		meters:    newMeters(),
	}
	pool.flood.Log = b.Log
	pool.outcomes = newOutcomeWriter(b, pool.retryUntilDone)
	return pool
}

// Run runs the subscriptions until ctx ends; see service.Handlers.Run. It calls started once all subscriptions have started.
// Run must be called only once.
func (pool *Pool) Run(ctx context.Context, subs []*Subscription, started func()) error {
	defer pool.bus.LogDenials(func() { pool.denied.Store(true) })()
	defer pool.flood.Flush()
	pool.meters.foldEventTypes(subs, pool.cfg.MetricEventTypes)
	defer sharePools(subs)()
	pool.warnOfSmallPools(subs)
	marked := subs
	if pool.bus.Tuning.NoRestoreMarks {
		marked = nil
	}
	pool.makeMarkKeepers(marked)
	pool.makeBindings(marked)
	runners := make([]*runner, len(subs))
	pool.notices = make(map[string]chan struct{}, len(subs))
	for i, s := range subs {
		runners[i] = newRunner(pool, s)
		pool.notices[s.Name] = make(chan struct{}, 1)
	}
	pool.mu.Lock()
	pool.runners = runners
	pool.mu.Unlock()
	defer pool.reportFailures(subs)()
	if err := pool.retryUnreachable(ctx, "start", func() error { return pool.topology.VerifyAtStartup(ctx) }); err != nil || ctx.Err() != nil {
		return err
	}
	if err := pool.checkPermissions(ctx, subs); err != nil {
		return err
	}

	var reading sync.WaitGroup
	defer reading.Wait()
	readingRepairs, stopReading := pool.bus.UntilClosed(ctx)
	defer stopReading()
	if err := pool.followRepairs(readingRepairs, subs, &reading); err != nil || ctx.Err() != nil {
		return err
	}

	// Shut down in order: first ctx ends, then the handlers finish, then their outcomes are stored.
	settling, stopSettling := context.WithCancel(context.WithoutCancel(ctx))
	defer stopSettling()
	var writer, running, announcing sync.WaitGroup
	writer.Go(func() { pool.outcomes.run(settling) })
	following, stopFollowing := pool.bus.UntilClosed(settling)
	writer.Go(func() { pool.decided.Follow(following, pool.notice) })
	writer.Go(func() { pool.recalls.Watch(following) })
	open, stopTaking := pool.bus.UntilClosed(ctx)
	taking, refuse := context.WithCancel(open)
	defer refuse()
	refused := make([]error, len(runners))
	var unstarted atomic.Int64
	unstarted.Store(int64(len(runners)) + 1) // one for the pool itself, which may have no runner
	allStarted := make(chan struct{})
	stopMarks := pool.keepers.Start(ctx, allStarted)
	oneStarted := func() {
		if unstarted.Add(-1) == 0 {
			close(allStarted)
			started()
		}
	}
	oneStarted()
	for i, r := range runners {
		running.Go(func() {
			refused[i] = pool.serve(taking, i, r, sync.OnceFunc(oneStarted))
			if refused[i] != nil {
				refuse()
			}
		})
	}
	running.Go(func() { pool.bus.KeepClock(taking) })
	// The process stays in the list of processes until it has sent its last ack. Otherwise another process could ask
	// the server to redeliver events that this process has already handled.
	listed, unlist := pool.bus.UntilClosed(context.WithoutCancel(ctx))
	announcing.Go(func() { pool.announce(listed, subs, taking.Done()) })
	running.Wait()
	stopTaking()
	stopFollowing()
	pool.outcomes.close()
	stop := time.AfterFunc(pool.cfg.DrainTimeout, stopSettling)
	writer.Wait()
	stop.Stop()
	for _, r := range runners {
		r.handOverDelayed()
	}
	pool.flush()
	unlist()
	announcing.Wait()
	stopMarks()
	pool.checkpoint(runners)
	if err := errors.Join(refused...); err != nil {
		return err
	}
	return pool.bus.ClosedError(ctx, "run subscriptions")
}

// retryUntilDone retries do with backoff until it succeeds, ctx ends, or the connection is closed.
func (pool *Pool) retryUntilDone(ctx context.Context, what string, do func() error) bool {
	for b := retry.Start(50*time.Millisecond, 2*time.Second); ; b.Wait(ctx) {
		err := do()
		if err == nil {
			return true
		}
		if ctx.Err() != nil || pool.bus.Conn.IsClosed() {
			pool.bus.Log.Warn().Err(err).Str("what", what).Msg("stopped retrying at shutdown; the events will be redelivered")
			return false
		}
		pool.failures.Note(fmt.Errorf("%s: %w", what, err))
		denied := errors.Is(err, nats.ErrPermissionViolation)
		if b.Pause >= time.Second || denied {
			bus.LogFault(pool.bus.Log, err).Str("what", what).Msg("NATS request failed, retrying")
		}
		if denied {
			b.Pause = max(b.Pause, time.Second) // only an operator can grant the permission
		}
	}
}

// retryUnreachable runs a startup step, and retries while the server is unreachable. It returns any other error of the
// step.
func (pool *Pool) retryUnreachable(ctx context.Context, what string, do func() error) (refused error) {
	pool.retryUntilDone(ctx, what, func() error {
		err := do()
		if bus.Unreachable(err) || pool.bus.AwaitsStreams(err) {
			return err
		}
		refused = err
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}
	return refused
}

// flush writes the client's buffer, which may hold the last acks.
func (pool *Pool) flush() {
	if !pool.bus.Conn.IsConnected() {
		return
	}
	if err := pool.bus.Conn.FlushTimeout(5 * time.Second); err != nil {
		pool.bus.Log.Warn().Err(err).Msg("last acks may not have reached the server; their events are delivered again")
	}
}
