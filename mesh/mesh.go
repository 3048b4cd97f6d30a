package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/defaults"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/startup"
	"jetmesh/internal/engine/tapupgrade"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/obs/version"
)

// Config holds the settings of a [Mesh]. A zero field means the documented default.
type Config struct {
	Prefix       string        // prefix of stream, subject and bucket names; default "mesh"
	Instance     string        // names this process in the delivery log; default host-pid-random
	DrainTimeout time.Duration // how long Run waits for running handlers at shutdown; default 30s
	// Service names the program. The console and the command line group subscriptions and processes by it. The default is
	// the name of the main package's folder: billing for shop/cmd/billing, and shop-server for shop/cmd/server.
	Service string
	// Domain is the JetStream domain that holds the mesh's streams. Set it in a process that connects to a leaf node, whose
	// NATS user then needs [meshtype.Permissions.InDomain]. The default is the JetStream of the connected server.
	Domain string
	// CheckpointInterval is how often a durable's position is saved (see [Checkpoint]) and the durable is checked for
	// still delivering; default 10s. An idle durable is checked only every sixth interval.
	CheckpointInterval time.Duration
	Topology           Topology // stream sizes; a zero size accepts any existing size
	// Role is the kind of NATS user on the connection. [Mesh.CheckRights] checks its permissions, and only the admin
	// role changes streams. By default Run assumes the handler role, a relay the relay role, and everything else the
	// admin role.
	Role Role
	// CreateStreams lets Run, and a relay on this mesh, create missing streams and buckets, both at startup and after a
	// server loses its disk. Otherwise an admin must create them with [Mesh.ApplyTopology].
	CreateStreams bool
	// TracerProvider creates the spans of handlers and of a relay on this mesh. The default is OpenTelemetry's global
	// provider, which creates no spans until otel.SetTracerProvider is called.
	TracerProvider trace.TracerProvider
	// Logger receives the log. Left unset, warnings and errors go to slog.Default().
	// zerolog.Nop() silences them.
	// Relays, command executors, webhooks and admin servers on this mesh use it unless they have their own.
	Logger zerolog.Logger
	// Slog receives the log in place of Logger. Set only one of the two.
	Slog *slog.Logger
	// MetricEventTypes limits how many event types have metrics of their own, at 24 series each; default 100. Above the
	// limit, the subscriptions with the most types report them together as event_type="(all)".
	MetricEventTypes int
	// Middleware runs around every handler of the application, the first outermost.
	Middleware []Middleware
	// RetryFor is the [Subscription].RetryFor of the application's subscriptions that set neither RetryFor nor
	// MaxAttempts; default 23 h.
	RetryFor time.Duration
	// Defaults apply to the mesh and its command executors.
	Defaults Defaults
}

// A Mesh runs subscriptions on one NATS connection. Most services never make one, because
// [jetmesh/outbox/service.Run] does that for them.
//
// A service that makes its own with [New] calls two methods: [Mesh.Handle] adds the subscriptions, and [Mesh.Run] runs
// them. It may also wait for their start with [Mesh.WaitStarted], and export their metrics with [Mesh.Collector].
// The other methods are for operators' tools, such as the admin API and the jetmesh command, and for components that
// are built on a mesh.
//
// All methods are safe for concurrent use.
type Mesh struct {
	Names Names

	cfg      Config
	bus      *bus.Bus
	topology *topology.Manager
	ledger   *ledger.Ledger
	registry *registry.Registry
	dead     *deadletter.Store
	pool     *consume.Pool
	startup  *startup.Signal

	middleware []Middleware

	buckets sync.Map // *kv.Bucket by name, shared by [Documents] values

	mu      sync.Mutex
	subs    []Subscription
	running bool
}

// New makes a mesh on a connection, see [Connect]. It starts nothing and never closes
// the connection.
func New(nc *nats.Conn, cfg Config) (*Mesh, error) {
	if nc == nil {
		return nil, check.Errorf("connection", "is missing: mesh.Connect makes one")
	}
	names, err := NewNames(cfg.Prefix)
	if err != nil {
		return nil, err
	}
	cfg.Instance = cmp.Or(cfg.Instance, defaultInstance())
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, 30*time.Second)
	cfg.CheckpointInterval = cmp.Or(cfg.CheckpointInterval, 10*time.Second)
	if cfg.CheckpointInterval < 0 {
		return nil, check.Errorf("checkpointInterval", "must be positive, not %s", cfg.CheckpointInterval)
	}
	if cfg.Role != "" && !slices.Contains(Roles(), cfg.Role) {
		return nil, check.Errorf("role", "must be one of %v, not %q", Roles(), bounds.Clip(string(cfg.Role), 40))
	}
	if err := check.Domain(cfg.Domain); err != nil {
		return nil, err
	}
	if err := check.Text("instance", cfg.Instance, bounds.MaxAggregate); err != nil {
		return nil, err
	}
	if err := check.Text("service", cfg.Service, bounds.MaxAggregate); cfg.Service != "" && err != nil {
		return nil, err
	}
	cfg.Service = cmp.Or(cfg.Service, version.Service())
	cfg.MetricEventTypes = cmp.Or(cfg.MetricEventTypes, 100)
	if cfg.MetricEventTypes < 0 {
		return nil, check.Errorf("metricEventTypes", "must be positive, not %d", cfg.MetricEventTypes)
	}
	if err := cmp.Or(defaults.CheckWait("retryFor", cfg.RetryFor), defaults.CheckTenant(cfg.Defaults.Tenant)); err != nil {
		return nil, err
	}
	if err := checkMiddleware(cfg.Middleware); err != nil {
		return nil, err
	}
	log, err := check.Logger(cfg.Logger, cfg.Slog)
	if err != nil {
		return nil, err
	}
	natsconn.LogOutages(nc, log)
	cfg.Logger = logging.Or(log, logging.Default())
	b, err := bus.New(nc, names, bus.Config{
		Domain: cfg.Domain, Instance: cfg.Instance, Service: cfg.Service, Role: cfg.Role, Logger: cfg.Logger, TracerProvider: cfg.TracerProvider,
	})
	if err != nil {
		return nil, err
	}
	b.Tenant = cfg.Defaults.Tenant
	m := &Mesh{Names: names, cfg: cfg, bus: b, topology: topology.New(b, cfg.Topology, cfg.CreateStreams), ledger: ledger.New(b), startup: startup.New()}
	m.middleware = slices.Clone(cfg.Middleware)
	m.registry = registry.New(b, m.ledger)
	m.dead = deadletter.New(b, m.registry)
	m.pool = consume.New(b, m.topology, m.ledger, m.registry, m.dead, consume.Config{
		DrainTimeout: cfg.DrainTimeout, CheckpointInterval: cfg.CheckpointInterval, MetricEventTypes: cfg.MetricEventTypes,
	})
	m.topology.Conversion = tapupgrade.New(b, m.ledger, m.registry)
	return m, nil
}

func defaultInstance() string {
	host, err := os.Hostname()
	if err != nil || bounds.HasControl(host) {
		host = "unknown"
	}
	return fmt.Sprintf("%.100s-%d-%s", host, os.Getpid(), strings.ToLower(uuid.NewString()[:4]))
}

// Conn is the connection the mesh was made on.
func (m *Mesh) Conn() *nats.Conn { return m.bus.Conn }

// JetStream is the mesh's JetStream context.
func (m *Mesh) JetStream() jetstream.JetStream { return m.bus.JS }

// Logger returns the logger of the [Config], for components built on a mesh.
func (m *Mesh) Logger() *zerolog.Logger { return &m.bus.Log }

// Instance names this process in the delivery log.
func (m *Mesh) Instance() string { return m.bus.Instance }

// Handle adds subscriptions. It panics if Run was already called. [Mesh.Run] reports all invalid settings at once.
func (m *Mesh) Handle(subs ...Subscription) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running {
		panic("mesh: Handle called after Run")
	}
	m.subs = append(m.subs, subs...)
}

// Run verifies the topology, binds or creates each subscription's durable, and runs the handlers until ctx ends. It
// then drains: it stops fetching, gives running handlers up to DrainTimeout on a detached context, stores their
// outcomes, acks, and returns nil. An interrupted handler does not count as an attempt; its event is redelivered.
//
// Run returns an error if a setting, the topology or a durable is invalid, a [*PermissionError] if the NATS user may
// neither ack events nor store their outcomes, and [nats.ErrConnectionClosed] if the connection is closed permanently
// (see [KeepConnected]). It retries after other network and server failures.
func (m *Mesh) Run(ctx context.Context) (err error) {
	ctx, stopAdvice := advice.Receive(ctx, m.bus.Log)
	defer stopAdvice()
	m.mu.Lock()
	if m.running {
		m.mu.Unlock()
		return errors.New("mesh: Run called twice")
	}
	m.running = true
	subs, err := merge(withMiddleware(m.subs, m.middleware), m.cfg)
	m.mu.Unlock()
	defer func() {
		m.startup.Ended(err)
		for _, s := range m.subs {
			for _, end := range s.atEnd {
				end()
			}
		}
	}()
	if err != nil {
		return err
	}
	addShapes(subs, m.subs)
	watching, stopWatching := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stopWatching()
	watchers.Go(func() { m.reportMissingRelays(watching) })
	return m.runWithTasks(ctx, func(ctx context.Context, started func()) error {
		return m.pool.Run(ctx, subs, started)
	})
}

// WaitStarted waits until [Mesh.Run] has started every subscription. From then on each has its durable and is
// registered for its topics, so one that starts with new events misses none. It returns an error if Run returns first,
// or ctx ends. It may be called before Run.
func (m *Mesh) WaitStarted(ctx context.Context) error { return m.startup.Wait(ctx) }

// Now estimates the NATS server's time. Until the server has reported its time, Now returns the local time.
func (m *Mesh) Now() time.Time {
	return m.bus.Now()
}

// Tracer returns the mesh's tracer, or nil if there is no tracer provider. See [Config].
func (m *Mesh) Tracer() trace.Tracer {
	return m.bus.Tracer()
}

// Collector returns a Prometheus collector for the mesh's subscriptions. Register it once:
//
//	prometheus.MustRegister(m.Collector())
//
// Label values come from the registered handlers, never from events. A scrape makes one request to the server at most
// every 5 s, and a few for all dead letters at most every 30 s. It waits up to 3 s for the replies, then continues
// without them. Several meshes in one process need [CollectorOf], or [prometheus.WrapRegistererWith] around their
// registries.
func (m *Mesh) Collector() prometheus.Collector {
	return CollectorOf(func() []*Mesh { return []*Mesh{m} })
}

// CollectorOf is [Mesh.Collector] for all meshes of a process; the list may change between scrapes. The meshes must
// share a prefix and a server, and no two may run a subscription of the same name. The collector queries the server on
// the first mesh's connection. With no mesh it exports only the program's version.
func CollectorOf(meshes func() []*Mesh) prometheus.Collector {
	return consume.NewCollector(func() (pools []*consume.Pool) {
		for _, m := range meshes() {
			pools = append(pools, m.pool)
		}
		return pools
	})
}
