package endpoints

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// RunnerConfig configures a [Runner].
type RunnerConfig struct {
	Conn   *nats.Conn           // the connection needs the NATS webhook role
	Mesh   mesh.Config          // settings for the meshes that the runner creates
	Client webhook.ClientConfig // network restrictions for all endpoints; an endpoint cannot override them

	Metrics *webhook.Metrics // default: none
}

// A Runner delivers events to the endpoints of a [Registry]. Runners in several processes share each endpoint's events.
type Runner struct {
	cfg        RunnerConfig
	m          *mesh.Mesh
	log        zerolog.Logger
	registry   Registry
	client     *webhook.Client // the HTTP client that all queues share
	queues     *hookqueue.Runner
	writer     *hookqueue.Writer
	budget     *consume.Budget // limits the memory of all owners together
	logLimiter rate.Sometimes  // rate-limits errors that would be logged for every event

	converted bool // no endpoint awaits the upgrade; only Run uses it

	mu      sync.Mutex
	running map[string]*mesh.Mesh    // the running meshes, by subscription name
	states  map[string]webhook.State // each endpoint's state, by endpoint id
	senders map[string]sender        // cached senders, by endpoint id
}

const (
	refreshInterval = 30 * time.Second      // time after which the endpoints are reread even if no change was announced
	restartDelay    = 10 * time.Second      // wait after an endpoint failed to run
	changeDebounce  = 20 * time.Millisecond // batches changes, because each refresh visits all endpoints
)

// durableMemory limits the bytes of messages buffered by all owners. Garbage collection roughly
// doubles the actual use.
const durableMemory = 64 << 20

// NewRunner validates the settings and returns a runner. It starts nothing and never closes the connection.
func NewRunner(cfg RunnerConfig) (*Runner, error) {
	client, err := webhook.NewClient(cfg.Client)
	if err != nil {
		return nil, err
	}
	m, err := mesh.New(cfg.Conn, cfg.Mesh)
	if err != nil {
		return nil, err
	}
	cfg.Mesh.Instance = m.Instance()
	if cfg.Metrics == nil {
		cfg.Metrics = webhook.NewMetrics() // these metrics are never registered, and only spare nil checks
	}
	r := &Runner{
		cfg: cfg, m: m, log: *m.Logger(), registry: NewRegistry(m), client: client, logLimiter: rate.Sometimes{Interval: time.Minute},
		budget: &consume.Budget{Bytes: durableMemory}, running: map[string]*mesh.Mesh{}, states: map[string]webhook.State{}, senders: map[string]sender{},
	}
	r.queues = hookqueue.NewRunner(m, cfg.Mesh.DrainTimeout, r.handlerOf)
	r.writer = r.queues.Writer()
	r.registry.directory.changed = func(id string) {
		if r.registry.directory.get(id) == nil {
			cfg.Metrics.SetDisabled(SubscriptionOf(id), false) // removes the endpoint's series
		}
		r.queues.Wake(SubscriptionOf(id))
	}
	return r, nil
}

// Meshes returns the meshes that are currently running, for [engine.CollectorOf].
func (r *Runner) Meshes() []*mesh.Mesh {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]*mesh.Mesh{r.m}, slices.Collect(maps.Values(r.running))...)
}

// A subscriptionPlan describes a subscription that should run: an owner, or a router.
type subscriptionPlan struct {
	revision planRevision // the subscription restarts when this revision changes
	make     func() ([]mesh.Subscription, error)
}

// A planRevision changes with an endpoint's settings, and when it is enabled. The restart then releases the events that
// wait for a pause or for the circuit breaker.
type planRevision struct {
	settings uint64
	switched int64 // [webhook.State].ChangedAt
}

// A runningPlan is the handle of a plan's goroutine.
type runningPlan struct {
	revision planRevision
	cancel   context.CancelFunc
	ended    chan struct{}
}

// Run delivers events until ctx ends, then drains running requests as [engine.Engine.Run] does. It picks up endpoints that
// are created, changed, enabled, disabled or removed while it runs. It keeps running through NATS outages, and returns
// [nats.ErrConnectionClosed] if the connection is closed permanently.
func (r *Runner) Run(ctx context.Context) error {
	ctx, stop := natsconn.UntilClosed(ctx, r.m.Conn())
	defer stop()
	changed := make(chan struct{}, 1)
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	var all sync.WaitGroup
	all.Go(func() { r.registry.documents.Watch(ctx, ">", notify) })
	var statesRead atomic.Bool
	exported := map[string]bool{} // guarded by r.mu
	all.Go(func() {
		webhook.NewStates(r.m).Follow(ctx, func(k webhook.Known) {
			if id, ok := IDOf(k.Subscription); ok {
				old := r.stateOf(id)
				switched := k.Disabled != old.Disabled || !k.ChangedAt.Equal(old.ChangedAt)
				r.updateState(id, k.State)
				if switched {
					notify()
				} else { // an outage changes many endpoint states but no subscriptions, so skip the refresh
					r.updateStateMetric(exported, id)
				}
			}
		}, sync.OnceFunc(func() { statesRead.Store(true); notify() }))
	})
	startQueues := sync.OnceFunc(func() {
		all.Go(func() { r.runQueues(ctx) })
		all.Go(func() { r.writer.Run(ctx) })
	})
	all.Go(func() {
		for range retry.NowAndEvery(ctx, 5*time.Second) {
			r.inheritTypes(ctx)
		}
	})
	active := map[string]*runningPlan{}
	for ctx.Err() == nil {
		next := refreshInterval
		if err := r.refresh(ctx); err != nil && ctx.Err() == nil {
			logging.Retry(r.log, err).Msg("cannot read webhook endpoints; known endpoints keep running")
			next = restartDelay
		} else if statesRead.Load() {
			startQueues()
			r.exportStates(exported)
			r.reconcile(ctx, &all, active, r.plans(), notify)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			time.Sleep(changeDebounce)
		case <-time.After(next):
		}
	}
	all.Wait()
	for id := range exported {
		r.cfg.Metrics.SetDisabled(SubscriptionOf(id), false)
	}
	if r.cfg.Conn.IsClosed() {
		return fmt.Errorf("webhook: run endpoints: %w", nats.ErrConnectionClosed)
	}
	return nil
}

// refresh syncs the endpoints. It fails before the upgrade, when a queue would get new events ahead of its backlog.
func (r *Runner) refresh(ctx context.Context) error {
	if _, err := r.m.Events(ctx); err != nil { // synchronises Mesh.Now with the server
		return err
	}
	if !r.converted {
		left, err := engine.Of(r.m).Topology.Unconverted(ctx)
		if err != nil {
			return err
		}
		if left.Endpoints > 0 {
			return errors.New("webhook: an old release has stored endpoints without a queue: run `jetmesh setup`")
		}
		r.converted = true
	}
	return r.registry.directory.sync(ctx)
}

// exportStates sets the state metrics of endpoints that have no running subscription to do it. exported holds the ids
// that currently have such metrics.
func (r *Runner) exportStates(exported map[string]bool) {
	r.mu.Lock()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(exported)), maps.Keys(r.states))
	r.mu.Unlock()
	for _, id := range ids {
		r.updateStateMetric(exported, id)
	}
}

func (r *Runner) updateStateMetric(exported map[string]bool, id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, st := r.registry.directory.get(id), r.states[id]
	if e != nil && (st.Disabled || e.Queued() && (!st.FailingSince.IsZero() || st.PausedUntil.After(r.m.Now()))) {
		r.cfg.Metrics.SetState(SubscriptionOf(id), st)
		exported[id] = true
	} else if exported[id] {
		r.cfg.Metrics.SetState(SubscriptionOf(id), webhook.State{})
		delete(exported, id)
	}
}

// plans returns the subscriptions that should run, by name.
func (r *Runner) plans() map[string]subscriptionPlan {
	list, broken := r.registry.directory.all()
	if broken != nil {
		r.logLimiter.Do(func() { r.log.Warn().Err(broken).Msg("cannot read webhook endpoints; known endpoints keep running") })
	}
	plans := map[string]subscriptionPlan{}
	for _, e := range list {
		if st := r.stateOf(e.ID); e.Owner && !st.Disabled {
			revision := planRevision{e.Revision, st.ChangedAt.UnixMicro()}
			plans[SubscriptionOf(e.ID)] = subscriptionPlan{revision, func() ([]mesh.Subscription, error) { return r.subscriptionsOf(e) }}
		}
	}
	for consumer, since := range routerStarts(list) {
		plans[RouterOf(consumer)] = subscriptionPlan{make: func() ([]mesh.Subscription, error) { return []mesh.Subscription{router(consumer, since, r.route)}, nil }}
	}
	return plans
}

func (r *Runner) stateOf(id string) webhook.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.states[id]
}

// subscriptionsOf builds the subscriptions of an owner.
func (r *Runner) subscriptionsOf(e *Endpoint) ([]mesh.Subscription, error) {
	cfg, err := r.configOf(e)
	if err != nil {
		return nil, err
	}
	subs := webhook.Owner(cfg)
	subs[0] = engine.Within(subs[0], r.budget)
	return subs, nil
}

// reconcile stops the running plans that were removed or changed, and starts the missing ones. A plan calls notify when
// it has stopped, so that the next reconcile starts its replacement.
func (r *Runner) reconcile(ctx context.Context, all *sync.WaitGroup, active map[string]*runningPlan, plans map[string]subscriptionPlan, notify func()) {
	for name, w := range active {
		select {
		case <-w.ended:
			delete(active, name)
			continue
		default:
		}
		if p, ok := plans[name]; !ok || p.revision != w.revision {
			w.cancel()
		}
	}
	for name, p := range plans {
		if active[name] != nil {
			continue
		}
		running, cancel := context.WithCancel(ctx)
		w := &runningPlan{revision: p.revision, cancel: cancel, ended: make(chan struct{})}
		active[name] = w
		all.Go(func() {
			defer notify()
			defer close(w.ended)
			defer cancel()
			if err := r.run(running, name, p); err != nil && running.Err() == nil {
				r.log.Error().Err(err).Str("endpoint", strings.TrimPrefix(name, subscriptionPrefix)).Msg("webhook endpoint failed to run, restarting it")
				retry.Sleep(running, restartDelay)
			}
		})
	}
}

// run runs one planned subscription on its own mesh, so that it can start and stop independently.
func (r *Runner) run(ctx context.Context, name string, p subscriptionPlan) error {
	m, err := mesh.New(r.cfg.Conn, r.cfg.Mesh)
	if err != nil {
		return err
	}
	subs, err := p.make()
	if err != nil {
		return err
	}
	m.Handle(subs...)
	r.mu.Lock()
	r.running[name] = m
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.running, name)
	}()
	return engine.Of(m).Run(ctx)
}
