package health

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/rs/zerolog"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Monitor has the metrics and the readiness of a process whose meshes and relay come and go with their connections.
// It is an [http.Handler].
type Monitor struct {
	Checker  Checker
	Registry *prometheus.Registry
	Relay    atomic.Pointer[outbox.Relay] // nil if the process runs no relay

	mesh     atomic.Pointer[mesh.Mesh] // the monitored mesh; nil while there is no NATS connection
	listener net.Listener              // nil if no listen address was given
	metrics  http.Handler
	exported sync.Map // its keys are the *[]prometheus.Collector whose metrics Collector has

	mu          sync.Mutex
	meshSources []*func() []*mesh.Mesh // each returns the meshes of a component that runs subscriptions
	roles       sync.Map               // the NATS connection of each role, by the role's name
}

// NewMonitor returns a monitor for the outbox in schema. It does not listen until Listen is called.
func NewMonitor(pool *pgxpool.Pool, schema outbox.Schema, log zerolog.Logger) *Monitor {
	m := NewEmptyMonitor(log)
	m.Checker = Checker{DB: pool, Schema: schema, Conn: m.conn, Mesh: m.mesh.Load, More: m.readinessProblems, Logger: log}
	meshMetrics := []prometheus.Collector{engine.CollectorOf(m.meshes)}
	m.exported.Store(&meshMetrics, nil)
	return m
}

// NewEmptyMonitor returns a monitor that checks nothing, and has only the metrics of Go and the process.
func NewEmptyMonitor(log zerolog.Logger) *Monitor {
	m := &Monitor{Registry: prometheus.NewRegistry(), Checker: Checker{Logger: log}}
	m.metrics = Metrics(m.Registry)
	m.Registry.MustRegister(m.Collector(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// readinessProblems lists why the relay is not ready, and what the process's other NATS connections lack.
func (m *Monitor) readinessProblems() (reasons []string) {
	if nc := m.conn(); nc != nil && !nc.IsConnected() {
		return []string{notConnected} // which explains the rest
	}
	if relay := m.Relay.Load(); relay != nil {
		if err := relay.Ready(); err != nil {
			reasons = append(reasons, err.Error())
		}
	}
	for role, nc := range m.roles.Range {
		if !nc.(*nats.Conn).IsConnected() {
			reasons = append(reasons, fmt.Sprintf("the role %s is not connected to NATS", role))
		}
	}
	slices.Sort(reasons)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	checked := map[*nats.Conn]bool{m.conn(): true} // the Checker already checks this connection
	for _, watched := range m.meshes() {
		if checked[watched.Conn()] || !watched.Conn().IsConnected() {
			continue
		}
		checked[watched.Conn()] = true
		if err := engine.Of(watched).Topology.CheckRights(ctx); err != nil {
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

// AddRole makes readiness depend on the NATS connection of a role, until done is called. If the connection stays down,
// the role says so in Postgres, where doctor finds it.
func (m *Monitor) AddRole(role string, nc *nats.Conn, subscriptions ...string) (done func()) {
	m.roles.Store(role, nc)
	host, _ := os.Hostname() // the pid alone is of some help
	db, schema := m.Checker.DB, m.Checker.Schema
	reporter := lasterror.Reporter{
		Report: lasterror.Report{Instance: fmt.Sprint(host, "-", os.Getpid()), Role: role, Outbox: OutboxOf(db, schema), Subscriptions: subscriptions},
		Conn:   nc, Database: ErrorsIn(db, schema),
	}
	stop := reporter.Start()
	return func() {
		stop()
		m.roles.Delete(role)
	}
}

// OutboxOf returns the name by which reports of lasting errors know an outbox, or "" without a pool.
func OutboxOf(pool *pgxpool.Pool, schema outbox.Schema) string {
	if pool == nil {
		return ""
	}
	return pooler.Target(pool).Database + "." + string(schema)
}

// ErrorsIn returns the place for reports of lasting errors in an outbox's database, or nil without a pool.
func ErrorsIn(pool *pgxpool.Pool, schema outbox.Schema) lasterror.Database {
	if pool == nil {
		return nil
	}
	return func(ctx context.Context, statement string, args ...any) error {
		_, err := readcommitted.DB{Pool: pool}.Exec(ctx, schema.SQL(statement), args...)
		return err
	}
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
	unregister, err := m.AddCollectors(metrics...)
	if err != nil {
		m.mesh.CompareAndSwap(watched, nil)
		return nil, err
	}
	return func() { m.mesh.CompareAndSwap(watched, nil); unregister() }, nil
}

// AddCollectors exports the collectors' metrics until done is called.
func (m *Monitor) AddCollectors(metrics ...prometheus.Collector) (done func(), err error) {
	all := prometheus.NewRegistry() // only validates the descriptions: a registry never forgets an unchecked collector
	for _, c := range metrics {
		if err := all.Register(c); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	m.exported.Store(&metrics, nil)
	return func() { m.exported.Delete(&metrics) }, nil
}

// Collector returns the metrics of Registry for another registry, without those of Go and the process.
func (m *Monitor) Collector() prometheus.Collector { return changingCollector{m} }

type changingCollector struct{ monitor *Monitor }

// Describe describes nothing, which tells a registry that the set of metrics changes.
func (changingCollector) Describe(chan<- *prometheus.Desc) {}

func (c changingCollector) Collect(out chan<- prometheus.Metric) {
	var collecting sync.WaitGroup // each collector may wait for a server that is down
	for list := range c.monitor.exported.Range {
		for _, collector := range *list.(*[]prometheus.Collector) {
			collecting.Go(func() { collector.Collect(out) })
		}
	}
	collecting.Wait()
}
