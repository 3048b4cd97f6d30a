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
	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/obs/logging"
)

// Config of a [Mesh]. The zero value means the documented defaults.
type Config struct {
	Prefix       string        // of streams, subjects and buckets; default "mesh"
	Instance     string        // names this process in the delivery log; default host-pid-random
	DrainTimeout time.Duration // how long Run waits for handlers when it ends; default 30s
	// CheckpointInterval is the time between checkpoints of a durable, see [Checkpoint], and between
	// looks at whether it still delivers; default 10s. An idle durable is checked only every sixth interval.
	CheckpointInterval time.Duration
	Topology           Topology // sizes; a zero size is not compared with what exists
	// Role is the kind of NATS user that the connection has. [Mesh.CheckRights] checks its permissions, and only the admin
	// changes streams. Default: for Run the handler, for a relay on this mesh the relay, for all else the admin.
	Role Role
	// CreateStreams lets Run, and a relay on this mesh, create streams and buckets that do not exist, at their start and
	// when they are lost with a server's disk. Otherwise a user with that permission must create them ([Mesh.ApplyTopology]).
	CreateStreams bool
	// TracerProvider makes the spans of handlers, and those of a relay on this mesh; default OpenTelemetry's global one,
	// which makes none until otel.SetTracerProvider was called.
	TracerProvider trace.TracerProvider
	// Logger receives the log. Left unset, warnings and errors go to stderr; zerolog.Nop() silences them.
	// Relays, command executors, webhooks and admin servers on this mesh use it unless they have their own.
	Logger zerolog.Logger
	// Slog receives the log in place of Logger. Set only one of the two.
	Slog *slog.Logger
	// MetricEventTypes limits how many event types have metrics of their own, at 24 series each; default 100. Above the
	// limit, the subscriptions with the most types report them together as event_type="(all)".
	MetricEventTypes int
}

// A Mesh runs subscriptions on one NATS connection. Its methods are safe for concurrent
// use.
type Mesh struct {
	Names Names

	bus      *bus.Bus
	topology *topology.Manager
	ledger   *ledger.Ledger
	registry *registry.Registry
	dead     *deadletter.Store
	pool     *consume.Pool

	buckets sync.Map // of [Documents]: *kv.Bucket by name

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
	if err := check.Text("instance", cfg.Instance, bounds.MaxAggregate); err != nil {
		return nil, err
	}
	if cfg.MetricEventTypes = cmp.Or(cfg.MetricEventTypes, 100); cfg.MetricEventTypes < 0 {
		return nil, check.Errorf("metricEventTypes", "must be positive, not %d", cfg.MetricEventTypes)
	}
	if cfg.Slog != nil {
		if !logging.IsZero(cfg.Logger) {
			return nil, check.Errorf("slog", "and Logger are both set: set only one")
		}
		cfg.Logger = logging.FromSlog(cfg.Slog)
	}
	natsconn.LogOutages(nc, cfg.Logger)
	cfg.Logger = logging.Or(cfg.Logger, logging.Default())
	b, err := bus.New(nc, names, bus.Config{Instance: cfg.Instance, Role: cfg.Role, Logger: cfg.Logger, TracerProvider: cfg.TracerProvider})
	if err != nil {
		return nil, err
	}
	m := &Mesh{Names: names, bus: b, topology: topology.New(b, cfg.Topology, cfg.CreateStreams), ledger: ledger.New(b)}
	m.registry = registry.New(b, m.ledger)
	m.dead = deadletter.New(b, m.registry)
	m.pool = consume.New(b, m.topology, m.ledger, m.registry, m.dead, consume.Config{
		DrainTimeout: cfg.DrainTimeout, CheckpointInterval: cfg.CheckpointInterval, MetricEventTypes: cfg.MetricEventTypes,
	})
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

// Handle adds subscriptions. [Mesh.Run] reports all their invalid settings at once. It panics when Run was already called.
func (m *Mesh) Handle(subs ...Subscription) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running {
		panic("mesh: Handle called after Run")
	}
	m.subs = append(m.subs, subs...)
}

// Run verifies the topology, binds each subscription's durable (creating it when it does
// not exist) and runs its handlers from then on, until ctx ends. Then it stops taking messages, lets running
// handlers finish on a context of their own for up to DrainTimeout, stores their outcomes,
// acks, and returns nil. A handler that was cut off counts no attempt; its event is
// delivered again.
//
// It returns an error when a setting, the topology or a durable is wrong, a [*PermissionError] when the user may neither ack events nor store their outcomes, and
// [nats.ErrConnectionClosed] when the connection was closed permanently: see [KeepConnected]. Other
// faults of the network and the server it waits out.
func (m *Mesh) Run(ctx context.Context) error {
	m.mu.Lock()
	if m.running {
		m.mu.Unlock()
		return errors.New("mesh: Run called twice")
	}
	m.running = true
	subs, err := merge(m.subs)
	m.mu.Unlock()
	defer func() {
		for _, s := range m.subs {
			for _, end := range s.atEnd {
				end()
			}
		}
	}()
	if err != nil {
		return err
	}
	return m.pool.Run(ctx, subs)
}

// Now is the server's time, as far as the mesh has been told; before that, this process's.
func (m *Mesh) Now() time.Time {
	return m.bus.Now()
}

// Tracer is the tracer of the mesh, nil while there is none, see [Config].
func (m *Mesh) Tracer() trace.Tracer {
	return m.bus.Tracer()
}
