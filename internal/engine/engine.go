package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/startup"
	"jetmesh/internal/engine/tapupgrade"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
)

// An Engine is the state that all components on one mesh share. Its layers are listed from the lowest to the highest.
type Engine struct {
	Bus         *bus.Bus
	Topology    *topology.Manager
	Ledger      *ledger.Ledger
	Registry    *registry.Registry
	DeadLetters *deadletter.Store
	Pool        *consume.Pool

	mesh    *mesh.Mesh
	startup *startup.Signal
	buckets sync.Map // *kv.Bucket by name, shared by [Documents] values
}

// Of returns the engine of a mesh.
func Of(m *mesh.Mesh) *Engine { return m.Engine(create).(*Engine) }

func create(m *mesh.Mesh) any {
	cfg, b := m.Config(), bus.New(m)
	e := &Engine{Bus: b, Topology: topology.New(b, cfg.Topology, cfg.CreateStreams), Ledger: ledger.New(b), mesh: m, startup: startup.New()}
	e.Registry = registry.New(b, e.Ledger)
	e.DeadLetters = deadletter.New(b, e.Registry)
	e.Pool = consume.New(b, e.Topology, e.Ledger, e.Registry, e.DeadLetters, consume.Config{
		DrainTimeout: cfg.DrainTimeout, CheckpointInterval: cfg.CheckpointInterval, MetricEventTypes: cfg.MetricEventTypes,
	})
	e.Topology.Conversion = tapupgrade.New(b, e.Ledger, e.Registry)
	return e
}

// Run runs the mesh's subscriptions until ctx ends. service.Handlers has the contract.
func (e *Engine) Run(ctx context.Context) (err error) {
	ctx, stopAdvice := advice.Receive(ctx, e.Bus.Log)
	defer stopAdvice()
	if !e.mesh.Seal() {
		return errors.New("mesh: Run called twice")
	}
	parts, cfg := e.mesh.Added(), e.mesh.Config()
	defer func() {
		e.startup.Ended(err)
		for _, s := range parts {
			for _, end := range extraOf(s).atEnd {
				end()
			}
		}
	}()
	subs, err := merge(parts, cfg)
	if err != nil {
		return err
	}
	addShapes(subs, parts)
	watching, stopWatching := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stopWatching()
	watchers.Go(func() { e.reportMissingRelays(watching) })
	return e.runWithTasks(ctx, func(ctx context.Context, started func()) error {
		return e.Pool.Run(ctx, subs, started)
	})
}

// WaitStarted waits until Run has started every subscription.
func (e *Engine) WaitStarted(ctx context.Context) error { return e.startup.Wait(ctx) }

// Place creates the durables of subs without running a handler.
func (e *Engine) Place(ctx context.Context, subs ...mesh.Subscription) error {
	merged, err := merge(subs, e.mesh.Config())
	if err != nil {
		return err
	}
	return e.Pool.Place(ctx, merged)
}

// Owns reports whether the mesh was given a handler for this route that is no tap.
func (e *Engine) Owns(consumer, eventType string) bool {
	return slices.ContainsFunc(e.mesh.Added(), func(s mesh.Subscription) bool {
		return s.Binding.Tap == "" && slices.Contains(routesOf(s), consume.Route{Consumer: consumer, EventType: eventType})
	})
}

// Beside returns a second mesh with the same connection and settings, for a built-in subscription. A zero log means that
// of the first.
func (e *Engine) Beside(purpose string, log zerolog.Logger) (*mesh.Mesh, error) {
	cfg := e.mesh.Config()
	// With the same Instance, the meshes would overwrite each other's record in the list of processes.
	cfg.Instance = fmt.Sprintf("%s-%s-%.8s", bounds.Clip(cfg.Instance, 200), purpose, uuid.NewString())
	cfg.Logger = logging.Or(log, cfg.Logger)
	second, err := mesh.New(e.mesh.Conn(), cfg)
	if err != nil {
		return nil, err
	}
	b := Of(second).Bus
	b.PartOf = e.Bus.Instance
	b.Tuning = e.Bus.Tuning
	return second, nil
}

// NewView makes a view of the failure records. It is empty and stale until its Run has read them.
func NewView(m *mesh.Mesh) *view.View {
	e := Of(m)
	return view.New(e.Bus, e.Ledger, e.Registry, e.DeadLetters)
}

// Collector returns a Prometheus collector for the mesh's subscriptions.
func (e *Engine) Collector() prometheus.Collector {
	return CollectorOf(func() []*mesh.Mesh { return []*mesh.Mesh{e.mesh} })
}

// CollectorOf is [Engine.Collector] for all meshes of a process; the list may change between scrapes. The meshes must
// share a prefix and a server, and no two may run a subscription of the same name. The collector queries the server on
// the first mesh's connection. With no mesh it exports only the program's version.
func CollectorOf(meshes func() []*mesh.Mesh) prometheus.Collector {
	return consume.NewCollector(func() (pools []*consume.Pool) {
		for _, m := range meshes() {
			pools = append(pools, Of(m).Pool)
		}
		return pools
	})
}
