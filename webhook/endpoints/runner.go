package endpoints

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/logging"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// RunnerConfig of a [Runner].
type RunnerConfig struct {
	Conn   *nats.Conn           // of the webhook role
	Mesh   mesh.Config          // of the meshes that it makes, one for each endpoint
	Client webhook.ClientConfig // what endpoints may reach, and how: no endpoint says otherwise

	Metrics *webhook.Metrics // default: none
}

// A Runner delivers events to the endpoints of a [Registry]. Several processes may: they share the events of each.
type Runner struct {
	cfg      RunnerConfig
	m        *mesh.Mesh
	log      zerolog.Logger
	registry Registry
	states   webhook.States
	attempts Attempts

	mu      sync.Mutex
	running map[string]*mesh.Mesh // by the endpoint's id
}

const (
	lookAgain    = 30 * time.Second // at all endpoints, if nobody told of a change
	restartAfter = 10 * time.Second // an endpoint that could not run
)

// NewRunner reports what is wrong with the settings. It starts nothing and never closes the connection.
func NewRunner(cfg RunnerConfig) (*Runner, error) {
	client, err := webhook.NewClient(cfg.Client)
	if err != nil {
		return nil, err
	}
	client.CloseIdleConnections()
	m, err := mesh.New(cfg.Conn, cfg.Mesh)
	if err != nil {
		return nil, err
	}
	cfg.Mesh.Instance = m.Instance()
	if cfg.Metrics == nil {
		cfg.Metrics = webhook.NewMetrics() // nobody looks at them
	}
	return &Runner{
		cfg: cfg, m: m, log: *m.Logger(), registry: NewRegistry(m), states: webhook.NewStates(m), attempts: Attempts{m}, running: map[string]*mesh.Mesh{},
	}, nil
}

// Meshes are those that work now, for [mesh.CollectorOf].
func (r *Runner) Meshes() []*mesh.Mesh {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]*mesh.Mesh{r.m}, slices.Collect(maps.Values(r.running))...)
}

// work is one endpoint that runs.
type work struct {
	revision uint64
	cancel   context.CancelFunc
	ended    chan struct{}
}

// Run delivers until ctx ends, then lets requests end, as [mesh.Mesh.Run] does. It follows endpoints that are made, changed, enabled, disabled and
// removed meanwhile. Faults of NATS it waits out; when the connection was closed for good, it returns [nats.ErrConnectionClosed].
func (r *Runner) Run(ctx context.Context) error {
	ctx, stop := r.m.UntilClosed(ctx)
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
	all.Go(func() { r.states.Watch(ctx, tell) })
	works, resting := map[string]*work{}, map[string]bool{}
	for tick := time.NewTicker(lookAgain); ctx.Err() == nil; {
		wanted, disabled, err := r.wanted(ctx)
		if err == nil {
			r.rest(resting, disabled)
			r.follow(ctx, &all, works, wanted, tell)
		} else if ctx.Err() == nil {
			logging.Retry(r.log, err).Msg("webhook endpoints cannot be read, those that are known go on")
		}
		select {
		case <-ctx.Done():
			tick.Stop()
		case <-changed:
		case <-tick.C:
		}
	}
	all.Wait()
	r.rest(resting, nil)
	if r.cfg.Conn.IsClosed() {
		return fmt.Errorf("webhook: run endpoints: %w", nats.ErrConnectionClosed)
	}
	return nil
}

// rest tells in metrics which endpoints are disabled now. A tap that ends drops its own, and then the endpoints are looked at again.
func (r *Runner) rest(resting, disabled map[string]bool) {
	for id := range resting {
		if !disabled[id] {
			r.cfg.Metrics.SetDisabled(SubscriptionOf(id), false)
			delete(resting, id)
		}
	}
	for id := range disabled {
		r.cfg.Metrics.SetDisabled(SubscriptionOf(id), true)
		resting[id] = true
	}
}

// wanted are the endpoints that are enabled, and the ids of those that are not.
func (r *Runner) wanted(ctx context.Context) (wanted map[string]Endpoint, disabled map[string]bool, err error) {
	list, err := r.registry.List(ctx)
	if err != nil {
		return nil, nil, err
	}
	states, err := r.states.All(ctx)
	if err != nil {
		return nil, nil, err
	}
	wanted, disabled = make(map[string]Endpoint, len(list)), map[string]bool{}
	for _, e := range list {
		wanted[e.ID] = e
	}
	for _, s := range states {
		id, ok := IDOf(s.Subscription)
		if _, there := wanted[id]; ok && there && s.Disabled {
			delete(wanted, id)
			disabled[id] = true
		}
	}
	return wanted, disabled, nil
}

// follow ends what is not wanted any more, or not as it is, and starts what does not run. What has to end first is started when it tells.
func (r *Runner) follow(ctx context.Context, all *sync.WaitGroup, works map[string]*work, wanted map[string]Endpoint, tell func()) {
	for id, w := range works {
		select {
		case <-w.ended:
			delete(works, id)
			continue
		default:
		}
		if e, ok := wanted[id]; !ok || e.Revision != w.revision {
			w.cancel()
		}
	}
	for id, e := range wanted {
		if works[id] != nil {
			continue
		}
		running, cancel := context.WithCancel(ctx)
		w := &work{revision: e.Revision, cancel: cancel, ended: make(chan struct{})}
		works[id] = w
		all.Go(func() {
			defer tell()
			defer close(w.ended)
			defer cancel()
			if err := r.deliver(running, e); err != nil && running.Err() == nil {
				r.log.Error().Err(err).Str("endpoint", e.ID).Msg("a webhook endpoint does not work, it is started again")
				select {
				case <-running.Done():
				case <-time.After(restartAfter):
				}
			}
		})
	}
}

// deliver runs the tap of an endpoint.
func (r *Runner) deliver(ctx context.Context, e Endpoint) error {
	m, err := mesh.New(r.cfg.Conn, r.cfg.Mesh)
	if err != nil {
		return err
	}
	subscribe, start := webhook.Tap, mesh.Start{Since: e.CreatedAt}
	if e.Owner {
		subscribe, start = webhook.Owner, mesh.Start{}
	}
	m.Handle(subscribe(webhook.TapConfig{
		Name: SubscriptionOf(e.ID), Consumers: e.Consumers, Types: e.Types, Endpoint: restricted(e.Settings, r.cfg.Client), MaxRetries: e.MaxRetries,
		Start: start, Client: r.cfg.Client, Mesh: m, Metrics: r.cfg.Metrics, Logger: r.log,
		Observe: func(a *webhook.Attempt) { r.attempts.Note(e.ID, AttemptOf(a)) },
	})...)
	r.mu.Lock()
	r.running[e.ID] = m
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.running, e.ID)
	}()
	return m.Run(ctx)
}
