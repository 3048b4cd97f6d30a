package serve

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Monitor serves GET /metrics, /livez and /readyz, without authentication.
type Monitor struct {
	log      zerolog.Logger
	Registry *prometheus.Registry
	mesh     atomic.Pointer[mesh.Mesh]    // the monitored mesh; nil while there is no NATS connection
	Relay    atomic.Pointer[outbox.Relay] // nil if the process runs no relay
	listener net.Listener                 // nil if no listen address was given
	health   *admin.Health

	mu          sync.Mutex
	meshSources []*func() []*mesh.Mesh // each returns the meshes of a component that runs subscriptions
}

// NewMonitor returns a monitor for the outbox in schema. It does not listen until Listen is called.
func NewMonitor(pool *pgxpool.Pool, schema string, log zerolog.Logger) *Monitor {
	m := &Monitor{log: log, Registry: prometheus.NewRegistry()}
	m.health = &admin.Health{DB: pool, Schema: outbox.Schema(schema), Conn: m.conn, Mesh: m.mesh.Load, More: m.readinessProblems, Gatherer: m.Registry, Logger: log}
	m.Registry.MustRegister(mesh.CollectorOf(m.meshes), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// readinessProblems lists why the relay is not ready, and any permissions that the process's other NATS connections
// lack.
func (m *Monitor) readinessProblems() (reasons []string) {
	if relay := m.Relay.Load(); relay != nil {
		if err := relay.Ready(); err != nil {
			reasons = append(reasons, err.Error())
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	checked := map[*nats.Conn]bool{m.conn(): true} // Health already checks this connection
	for _, watched := range m.meshes() {
		if checked[watched.Conn()] {
			continue
		}
		checked[watched.Conn()] = true
		if err := watched.CheckRights(ctx); err != nil {
			reasons = append(reasons, err.Error())
		}
	}
	return reasons
}

// conn returns the monitored NATS connection, or nil while there is none.
func (m *Monitor) conn() *nats.Conn {
	if watched := m.mesh.Load(); watched != nil {
		return watched.Conn()
	}
	return nil
}

// Listen binds the address. For "" or "none" it does nothing.
func (m *Monitor) Listen(address string) (err error) {
	if address == "" || address == "none" {
		return nil
	}
	if m.listener, err = net.Listen("tcp", address); err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	return nil
}

// URL returns the URL of the metrics, or "" if the monitor is not listening.
func (m *Monitor) URL() string {
	if m.listener == nil {
		return ""
	}
	return "http://" + m.listener.Addr().String() + "/metrics"
}

// AddMeshes includes the meshes that the function returns in metrics and readiness checks, until done is called.
func (m *Monitor) AddMeshes(meshes func() []*mesh.Mesh) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.meshSources = append(m.meshSources, &meshes)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.meshSources = slices.DeleteFunc(m.meshSources, func(f *func() []*mesh.Mesh) bool { return f == &meshes })
	}
}

func (m *Monitor) meshes() (list []*mesh.Mesh) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, source := range m.meshSources {
		list = append(list, (*source)()...)
	}
	return list
}

// Watch monitors a mesh's connection and streams, and exports the collectors, until done is called.
func (m *Monitor) Watch(watched *mesh.Mesh, metrics ...prometheus.Collector) (done func(), err error) {
	m.mesh.Store(watched)
	unregister, err := m.addCollectors(metrics...)
	if err != nil {
		m.mesh.CompareAndSwap(watched, nil)
		return nil, err
	}
	return func() { m.mesh.CompareAndSwap(watched, nil); unregister() }, nil
}

// addCollectors exports the collectors' metrics until done is called.
func (m *Monitor) addCollectors(metrics ...prometheus.Collector) (done func(), err error) {
	done = func() {
		for _, c := range metrics {
			m.Registry.Unregister(c)
		}
	}
	for _, c := range metrics {
		if err := m.Registry.Register(c); err != nil {
			done()
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return done, nil
}

// ServeDuring serves metrics and probes while work runs, and returns work's error.
func (m *Monitor) ServeDuring(ctx context.Context, work func(context.Context) error) error {
	if m.listener == nil {
		return work(ctx)
	}
	app := m.app()
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := app.Listener(m.listener); err != nil && ctx.Err() == nil {
			m.log.Error().Err(err).Msg("the server for metrics and probes has stopped")
		}
	})
	err := work(ctx)
	if stopErr := app.ShutdownWithTimeout(2 * time.Second); stopErr != nil {
		m.log.Debug().Err(stopErr).Msg("stop the server for metrics and probes")
	}
	m.listener.Close() // Shutdown misses the listener if the server has not started yet
	serving.Wait()
	return err
}

// app builds the HTTP server. Its limits are tight, because probes and scrapers send only a few requests a minute.
func (m *Monitor) app() *fiber.App {
	app := fiber.New(fiber.Config{
		Immutable: true, GETOnly: true, DisableStartupMessage: true,
		ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		BodyLimit: 1 << 10, ReadBufferSize: 8 << 10, Concurrency: 64,
	})
	m.health.Mount(app)
	return app
}
