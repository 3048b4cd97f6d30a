package endpoints

import (
	"context"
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

	"jetmesh/internal/engine/hookqueue"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/jsx/hookstream"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// RunnerConfig of a [Runner].
type RunnerConfig struct {
	Conn   *nats.Conn           // of the webhook role
	Mesh   mesh.Config          // of the meshes that it makes
	Client webhook.ClientConfig // what endpoints may reach, and how: no endpoint says otherwise

	Metrics *webhook.Metrics // default: none
}

// A Runner delivers events to the endpoints of a [Registry]. Several processes may: they share the events of each.
type Runner struct {
	cfg      RunnerConfig
	m        *mesh.Mesh
	log      zerolog.Logger
	registry Registry
	client   *webhook.Client // of all queues
	queues   *hookqueue.Runner
	writer   *hookqueue.Writer
	budget   *sibling.Budget // of all endpoints with a durable
	rarely   rate.Sometimes  // logs a fault that every event meets

	hasQueues, logsFailures atomic.Bool // the optional streams can be used

	mu      sync.Mutex
	running map[string]*mesh.Mesh    // by subscription
	states  map[string]webhook.State // by the endpoint's id
	senders map[string]sender        // likewise
}

const (
	lookAgain     = 30 * time.Second      // at all endpoints, if nobody told of a change
	restartAfter  = 10 * time.Second      // an endpoint that could not run
	gatherChanges = 20 * time.Millisecond // a look goes through all endpoints, so changes share one
)

// durableMemory is for the messages that endpoints with a durable hold. The garbage collector needs as much again.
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
		cfg.Metrics = webhook.NewMetrics() // nobody looks at them
	}
	r := &Runner{
		cfg: cfg, m: m, log: *m.Logger(), registry: NewRegistry(m), client: client, writer: hookqueue.NewWriter(m), rarely: rate.Sometimes{Interval: time.Minute},
		budget: &sibling.Budget{Bytes: durableMemory}, running: map[string]*mesh.Mesh{}, states: map[string]webhook.State{}, senders: map[string]sender{},
	}
	r.queues = hookqueue.NewRunner(m, cfg.Mesh.DrainTimeout, r.handlerOf)
	r.registry.directory.changed = func(id string) {
		if r.registry.directory.get(id) == nil {
			cfg.Metrics.SetDisabled(SubscriptionOf(id), false) // drops its series
		}
		r.queues.Wake(SubscriptionOf(id))
	}
	return r, nil
}

// Meshes are those that work now, for [mesh.CollectorOf].
func (r *Runner) Meshes() []*mesh.Mesh {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]*mesh.Mesh{r.m}, slices.Collect(maps.Values(r.running))...)
}

// A plan is a subscription that is to run: an endpoint with a durable, or a router.
type plan struct {
	revision uint64 // it is restarted when this changes
	make     func() ([]mesh.Subscription, error)
}

// work is a plan that runs.
type work struct {
	revision uint64
	cancel   context.CancelFunc
	ended    chan struct{}
}

// Run delivers until ctx ends, then lets requests end, as [mesh.Mesh.Run] does. It follows endpoints that are made, changed, enabled, disabled and
// removed meanwhile. It waits out NATS outages; when the connection was closed permanently, it returns [nats.ErrConnectionClosed].
func (r *Runner) Run(ctx context.Context) error {
	ctx, stop := r.m.Engine(sibling.Only).UntilClosed(ctx)
	defer stop()
	changed := make(chan struct{}, 1)
	tell := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	var all sync.WaitGroup
	all.Go(func() { r.registry.documents.Watch(ctx, keyPrefix+"*", tell) })
	var statesRead atomic.Bool
	shown := map[string]bool{} // guarded by r.mu
	all.Go(func() {
		webhook.NewStates(r.m).Follow(ctx, func(k webhook.Known) {
			if id, ok := IDOf(k.Subscription); ok {
				switched := k.Disabled != r.disabled(id)
				r.takeState(id, k.State)
				if switched {
					tell()
				} else { // an outage changes many states, and no plan
					r.showState(shown, id)
				}
			}
		}, sync.OnceFunc(func() { statesRead.Store(true); tell() }))
	})
	startQueues := sync.OnceFunc(func() {
		all.Go(func() { r.runQueues(ctx) })
		all.Go(func() { r.writer.Run(ctx) })
	})
	works := map[string]*work{}
	for ctx.Err() == nil {
		next := lookAgain
		if err := r.look(ctx); err != nil && ctx.Err() == nil {
			logging.Retry(r.log, err).Msg("cannot read webhook endpoints; known endpoints keep running")
			next = restartAfter
		} else if statesRead.Load() {
			if r.hasQueues.Load() {
				startQueues()
			}
			r.showStates(shown)
			r.follow(ctx, &all, works, r.plans(), tell)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			time.Sleep(gatherChanges)
		case <-time.After(next):
		}
	}
	all.Wait()
	for id := range shown {
		r.cfg.Metrics.SetDisabled(SubscriptionOf(id), false)
	}
	if r.cfg.Conn.IsClosed() {
		return fmt.Errorf("webhook: run endpoints: %w", nats.ErrConnectionClosed)
	}
	return nil
}

// look reads the endpoints, and finds the optional streams when they appear.
func (r *Runner) look(ctx context.Context) error {
	if _, err := r.m.Events(ctx); err != nil { // sets the clock
		return err
	}
	for stream, found := range map[string]*atomic.Bool{hookstream.Of(r.m.Names).Queues(): &r.hasQueues, hookstream.Of(r.m.Names).Failures(): &r.logsFailures} {
		if found.Load() {
			continue
		}
		has, err := hookstream.Usable(ctx, r.m.JetStream(), stream)
		if err != nil {
			return err
		}
		found.Store(has)
	}
	return r.registry.directory.sync(ctx)
}

// showStates puts into the metrics the states that no running subscription reports. shown are the ids that have some there.
func (r *Runner) showStates(shown map[string]bool) {
	r.mu.Lock()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(shown)), maps.Keys(r.states))
	r.mu.Unlock()
	for _, id := range ids {
		r.showState(shown, id)
	}
}

func (r *Runner) showState(shown map[string]bool, id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, st := r.registry.directory.get(id), r.states[id]
	if e != nil && (st.Disabled || e.Queued() && (!st.FailingSince.IsZero() || st.PausedUntil.After(r.m.Now()))) {
		r.cfg.Metrics.SetState(SubscriptionOf(id), st)
		shown[id] = true
	} else if shown[id] {
		r.cfg.Metrics.SetState(SubscriptionOf(id), webhook.State{})
		delete(shown, id)
	}
}

// plans are the subscriptions that should run, by name.
func (r *Runner) plans() map[string]plan {
	list, broken := r.registry.directory.all()
	if broken != nil {
		r.rarely.Do(func() { r.log.Warn().Err(broken).Msg("cannot read webhook endpoints; known endpoints keep running") })
	}
	plans, routed := map[string]plan{}, map[string]time.Time{}
	for _, e := range list {
		if e.HasDurable() && !r.disabled(e.ID) {
			plans[SubscriptionOf(e.ID)] = plan{e.Revision, func() ([]mesh.Subscription, error) { return r.subscriptionsOf(e) }}
		}
		for _, consumer := range e.Consumers {
			if since, known := routed[consumer]; e.Queued() && (!known || e.routedSince().Before(since)) {
				routed[consumer] = e.routedSince()
			}
		}
	}
	if len(routed) > 0 && !r.hasQueues.Load() {
		r.rarely.Do(func() {
			r.log.Error().Str("stream", hookstream.Of(r.m.Names).Queues()).Msg("webhook endpoints need a stream that is missing or denied, their events wait")
		})
		return plans
	}
	for consumer, since := range routed {
		plans[RouterOf(consumer)] = plan{make: func() ([]mesh.Subscription, error) { return []mesh.Subscription{router(consumer, since, r.route)}, nil }}
	}
	return plans
}

func (r *Runner) disabled(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.states[id].Disabled
}

// subscriptionsOf are those of an endpoint with a durable.
func (r *Runner) subscriptionsOf(e *Endpoint) ([]mesh.Subscription, error) {
	cfg, err := r.configOf(e)
	if err != nil {
		return nil, err
	}
	var subs []mesh.Subscription
	engine := r.m.Engine(sibling.Only)
	if e.Owner {
		subs = webhook.Owner(cfg)
	} else {
		cfg.Match, cfg.Start.Since = e.Wants, e.CreatedAt
		subs = webhook.Tap(cfg)
		subs[0] = engine.Until(subs[0], e.QueuedAt)
	}
	subs[0] = engine.Within(subs[0], r.budget)
	return subs, nil
}

// follow ends the works that are not planned any more, or not as they are, and starts the missing ones. A work that ends calls tell, and
// its successor is started then.
func (r *Runner) follow(ctx context.Context, all *sync.WaitGroup, works map[string]*work, plans map[string]plan, tell func()) {
	for name, w := range works {
		select {
		case <-w.ended:
			delete(works, name)
			continue
		default:
		}
		if p, ok := plans[name]; !ok || p.revision != w.revision {
			w.cancel()
		}
	}
	for name, p := range plans {
		if works[name] != nil {
			continue
		}
		running, cancel := context.WithCancel(ctx)
		w := &work{revision: p.revision, cancel: cancel, ended: make(chan struct{})}
		works[name] = w
		all.Go(func() {
			defer tell()
			defer close(w.ended)
			defer cancel()
			if err := r.run(running, name, p); err != nil && running.Err() == nil {
				r.log.Error().Err(err).Str("endpoint", strings.TrimPrefix(name, subscriptionPrefix)).Msg("webhook endpoint failed to run, restarting it")
				retry.Sleep(running, restartAfter)
			}
		})
	}
}

// run runs a plan on a mesh of its own, so that it starts and stops alone.
func (r *Runner) run(ctx context.Context, name string, p plan) error {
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
	return m.Run(ctx)
}
