package mesh

import (
	"cmp"
	"context"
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
	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/obs/version"
)

// Config holds the settings of a [Mesh]. A zero field means the documented default.
type Config struct {
	Prefix       string        // prefix of stream, subject and bucket names; default "mesh"
	Instance     string        // names this process in the delivery log; default host-pid-random
	DrainTimeout time.Duration // how long a shutdown waits for running handlers; default 30s
	// Service names the program. The console and the command line group subscriptions and processes by it. The default is
	// the name of the main package's folder: billing for shop/cmd/billing, and shop-server for shop/cmd/server.
	Service string
	// Domain is the JetStream domain that holds the mesh's streams. Set it in a process that connects to a leaf node, whose
	// NATS user then needs [Permissions.InDomain]. The default is the JetStream of the connected server.
	Domain string
	// CheckpointInterval is how often a durable's position is saved, and the durable is checked for
	// still delivering; default 10s. An idle durable is checked only every sixth interval.
	CheckpointInterval time.Duration
	Topology           Topology // stream sizes; a zero size accepts any existing size
	// Role is the kind of NATS user on the connection. A service checks its permissions at start, and only the admin
	// role changes streams. By default handlers assume the handler role, a relay the relay role, and everything else the
	// admin role.
	Role Role
	// CreateStreams lets the handlers and a relay on this mesh create missing streams and buckets, both at startup and after a
	// server loses its disk. Otherwise an admin must create them with `jetmesh topology apply`.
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

// A Mesh is a NATS connection with its settings, on which handlers, relays and admin servers run. Most services never
// make one, because [jetmesh/outbox/service.Run] does that for them.
//
// A service that makes its own with [New] adds its subscriptions with [Mesh.Handle], and runs them with
// [jetmesh/outbox/service.HandlersOf]. All methods are safe for concurrent use.
type Mesh struct {
	Names Names

	cfg     Config
	conn    *nats.Conn
	js      *natsconn.JS
	log     zerolog.Logger
	clock   clock
	tracing tracing

	attach sync.Once
	engine any

	mu     sync.Mutex
	subs   []Subscription
	sealed bool
}

// New makes a mesh on a connection, see [Connect]. It starts nothing and never closes
// the connection.
func New(nc *nats.Conn, cfg Config) (*Mesh, error) {
	if nc == nil {
		return nil, fieldErrorf("connection", "is missing: mesh.Connect makes one")
	}
	names, err := NewNames(cfg.Prefix)
	if err != nil {
		return nil, err
	}
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	natsconn.LogOutages(nc, cfg.Logger)
	cfg.Logger = logging.Or(cfg.Logger, logging.Default())
	js, err := natsconn.New(nc, cfg.Domain, func(d *natsconn.Denial) error { return (*PermissionError)(d) })
	if err != nil {
		return nil, fmt.Errorf("mesh: open JetStream: %w", err)
	}
	js.SetHubLookup(func(ctx context.Context) (limit int, err error) {
		_, _, err = kv.Open(js, names.FloorsBucket()).Load(ctx, floors.HubMaxPayload, &limit)
		return limit, err
	})
	m := &Mesh{Names: names, cfg: cfg, conn: nc, js: js, log: cfg.Logger.With().Str("instance", cfg.Instance).Logger()}
	m.tracing.use(cfg.TracerProvider)
	return m, nil
}

// complete checks the settings, and fills in their defaults.
func (cfg *Config) complete() error {
	cfg.Instance = cmp.Or(cfg.Instance, defaultInstance())
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, 30*time.Second)
	cfg.CheckpointInterval = cmp.Or(cfg.CheckpointInterval, 10*time.Second)
	if cfg.CheckpointInterval < 0 {
		return fieldErrorf("checkpointInterval", "must be positive, not %s", cfg.CheckpointInterval)
	}
	if cfg.Role != "" && !slices.Contains(Roles(), cfg.Role) {
		return fieldErrorf("role", "must be one of %v, not %q", Roles(), bounds.Clip(string(cfg.Role), 40))
	}
	if err := cmp.Or(fieldError("domain", bounds.BadDomain(cfg.Domain)), checkText("instance", cfg.Instance, bounds.MaxAggregate)); err != nil {
		return err
	}
	if err := checkText("service", cfg.Service, bounds.MaxAggregate); cfg.Service != "" && err != nil {
		return err
	}
	cfg.Service = cmp.Or(cfg.Service, version.Service())
	cfg.MetricEventTypes = cmp.Or(cfg.MetricEventTypes, 100)
	if cfg.MetricEventTypes < 0 {
		return fieldErrorf("metricEventTypes", "must be positive, not %d", cfg.MetricEventTypes)
	}
	cfg.Middleware = slices.Clone(cfg.Middleware)
	var refusal string
	cfg.Logger, refusal = logging.Either(cfg.Logger, cfg.Slog)
	cfg.Slog = nil
	return cmp.Or(fieldError("retryFor", bounds.BadWait(cfg.RetryFor)), fieldError("defaults.tenant", bounds.BadTenantHeader(cfg.Defaults.Tenant)),
		checkMiddleware(cfg.Middleware), fieldError("slog", refusal))
}

func defaultInstance() string {
	host, err := os.Hostname()
	if err != nil || bounds.HasControl(host) {
		host = "unknown"
	}
	return fmt.Sprintf("%.100s-%d-%s", host, os.Getpid(), strings.ToLower(uuid.NewString()[:4]))
}

// Handle adds subscriptions. It panics if the mesh's handlers were already run. That run reports all invalid settings at once.
func (m *Mesh) Handle(subs ...Subscription) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sealed {
		panic("mesh: Handle called after Run")
	}
	m.subs = append(m.subs, subs...)
}

// Config returns the mesh's settings, with their defaults. Its Logger also stands for Slog.
func (m *Mesh) Config() Config { return m.cfg }

// Conn is the connection the mesh was made on.
func (m *Mesh) Conn() *nats.Conn { return m.conn }

// JetStream is the mesh's JetStream context.
func (m *Mesh) JetStream() jetstream.JetStream { return m.js }

// Logger returns the logger of the [Config], for components built on a mesh.
func (m *Mesh) Logger() *zerolog.Logger { return &m.log }

// Instance names this process in the delivery log.
func (m *Mesh) Instance() string { return m.cfg.Instance }

// Tracer returns the mesh's tracer, or nil if there is no tracer provider. See [Config].
func (m *Mesh) Tracer() trace.Tracer { return m.tracing.get() }

// Now estimates the NATS server's time. Until the server has reported its time, Now returns the local time.
func (m *Mesh) Now() time.Time { return m.clock.now() }

// Events is [Mesh.Open] for the events stream.
func (m *Mesh) Events(ctx context.Context) (jetstream.Stream, error) {
	return m.Open(ctx, m.Names.EventsStream())
}

// Open opens one of the mesh's streams. Its CachedInfo has the current state and the server's time, which [Mesh.Now] follows.
func (m *Mesh) Open(ctx context.Context, stream string) (jetstream.Stream, error) {
	s, err := m.js.Stream(ctx, stream)
	if err != nil {
		return nil, fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	m.clock.set(s.CachedInfo().TimeStamp)
	return s, nil
}

// Added returns the subscriptions that were given to [Mesh.Handle].
func (m *Mesh) Added() []Subscription {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clip(m.subs)
}

// Seal makes [Mesh.Handle] panic, and reports whether this was the first call. The engine calls it; a program need not.
func (m *Mesh) Seal() (first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	first = !m.sealed
	m.sealed = true
	return first
}

// Engine returns the state that all components on the mesh share, which create makes at the first call. Only the engine
// may call it.
func (m *Mesh) Engine(create func(*Mesh) any) any {
	m.attach.Do(func() { m.engine = create(m) })
	return m.engine
}
