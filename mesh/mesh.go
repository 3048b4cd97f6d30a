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
	"golang.org/x/sync/semaphore"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/jsx/kv"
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

	nc           *nats.Conn
	js           *natsconn.JS
	cfg          Config
	log          zerolog.Logger
	flood        logging.Flood
	ledger       ledger
	decided      *decided
	clock        clock
	checkpoints  checkpoints
	outcomes     chan settled
	binding      *semaphore.Weighted // of bindMost
	readingAhead *semaphore.Weighted // of readAheadMost
	tracing      tracing
	meters       meters
	handlers     handlers
	notices      map[string]chan struct{} // by subscription: told when its assignment may have changed

	buckets sync.Map // of [Documents]: *kv.Bucket by name

	restoring sync.Mutex
	restored  bool // the claims of all durables are there

	mu      sync.Mutex
	subs    []Subscription
	running bool
	runners []*runner // once Run has made them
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
	cfg.Instance = cmp.Or(cfg.Instance, defaultInstance())
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, 30*time.Second)
	cfg.CheckpointInterval = cmp.Or(cfg.CheckpointInterval, 10*time.Second)
	if cfg.CheckpointInterval < 0 {
		return nil, fieldErrorf("checkpointInterval", "must be positive, not %s", cfg.CheckpointInterval)
	}
	if cfg.Role != "" && !slices.Contains(Roles(), cfg.Role) {
		return nil, fieldErrorf("role", "must be one of %v, not %q", Roles(), clip(string(cfg.Role), 40))
	}
	if err := checkText("instance", cfg.Instance, maxAggregate); err != nil {
		return nil, err
	}
	if cfg.MetricEventTypes = cmp.Or(cfg.MetricEventTypes, 100); cfg.MetricEventTypes < 0 {
		return nil, fieldErrorf("metricEventTypes", "must be positive, not %d", cfg.MetricEventTypes)
	}
	if cfg.Slog != nil {
		if !logging.IsZero(cfg.Logger) {
			return nil, fieldErrorf("slog", "and Logger are both set: set only one")
		}
		cfg.Logger = logging.FromSlog(cfg.Slog)
	}
	natsconn.LogOutages(nc, cfg.Logger)
	cfg.Logger = logging.Or(cfg.Logger, logging.Default())
	js, err := natsconn.New(nc, func(d *natsconn.Denial) error { return (*PermissionError)(d) })
	if err != nil {
		return nil, fmt.Errorf("mesh: open JetStream: %w", err)
	}
	m := &Mesh{
		Names: names, nc: nc, js: js, cfg: cfg,
		log:          cfg.Logger.With().Str("instance", cfg.Instance).Logger(),
		checkpoints:  checkpoints{kv.Open(js, names.FloorsBucket())},
		ledger:       ledger{Bucket: kv.Open(js, names.FailuresBucket()), fill: new(fill)},
		outcomes:     make(chan settled, outcomeBatch),
		binding:      semaphore.NewWeighted(bindMost),
		readingAhead: semaphore.NewWeighted(readAheadMost),
		meters:       newMeters(),
	}
	m.flood.Log = m.log
	m.decided = newDecided(m.ledger)
	m.tracing.use(cfg.TracerProvider)
	return m, nil
}

func defaultInstance() string {
	host, err := os.Hostname()
	if err != nil || hasControl(host) {
		host = "unknown"
	}
	return fmt.Sprintf("%.100s-%d-%s", host, os.Getpid(), strings.ToLower(uuid.NewString()[:4]))
}

// Conn is the connection the mesh was made on.
func (m *Mesh) Conn() *nats.Conn { return m.nc }

// JetStream is the mesh's JetStream context.
func (m *Mesh) JetStream() jetstream.JetStream { return m.js }

// Logger returns the logger of the [Config], for components built on a mesh.
func (m *Mesh) Logger() *zerolog.Logger { return &m.log }

// Instance names this process in the delivery log.
func (m *Mesh) Instance() string { return m.cfg.Instance }

// role is that of the settings, or another where they leave it open.
func (m *Mesh) role(otherwise Role) Role { return cmp.Or(m.cfg.Role, otherwise) }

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
	defer m.logDenials()()
	defer m.flood.Flush()
	m.meters.limit(subs, m.cfg.MetricEventTypes)
	runners := make([]*runner, len(subs))
	m.notices = make(map[string]chan struct{}, len(subs))
	for i, s := range subs {
		runners[i], m.notices[s.Name] = newRunner(m, s), make(chan struct{}, 1)
	}
	m.mu.Lock()
	m.runners = runners
	m.mu.Unlock()
	if err := m.reach(ctx, "start", func() error { return m.verifyOwn(ctx) }); err != nil || ctx.Err() != nil {
		return err
	}
	if err := m.checkSettling(ctx, subs); err != nil {
		return err
	}

	// Handlers outlive ctx, outcomes outlive handlers.
	settling, stopSettling := context.WithCancel(context.WithoutCancel(ctx))
	defer stopSettling()
	var writer, running sync.WaitGroup
	writer.Go(func() { m.writeOutcomes(settling) })
	following, stopFollowing := m.Engine(sibling.Only).UntilClosed(settling)
	writer.Go(func() { m.decided.follow(following, m) })
	open, stopTaking := m.Engine(sibling.Only).UntilClosed(ctx)
	taking, refuse := context.WithCancel(open)
	defer refuse()
	refused := make([]error, len(runners))
	for i, r := range runners {
		running.Go(func() {
			if refused[i] = m.serve(taking, i, r); refused[i] != nil {
				refuse()
			}
		})
	}
	running.Go(func() { m.keepClock(taking) })
	writer.Go(func() { m.describe(following, subs, taking.Done()) })
	running.Wait()
	stopTaking()
	stopFollowing()
	close(m.outcomes)
	stop := time.AfterFunc(m.cfg.DrainTimeout, stopSettling)
	writer.Wait()
	stop.Stop()
	m.flush()
	m.checkpoint(runners)
	if err := errors.Join(refused...); err != nil {
		return err
	}
	return m.closedError(ctx, "run subscriptions")
}

// reach runs a startup step, and retries while the server is unreachable. It returns why it was refused.
func (m *Mesh) reach(ctx context.Context, what string, do func() error) (refused error) {
	m.persist(ctx, what, func() error {
		err := do()
		if Unreachable(err) {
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
func (m *Mesh) flush() {
	if !m.nc.IsConnected() {
		return
	}
	if err := m.nc.FlushTimeout(5 * time.Second); err != nil {
		m.log.Warn().Err(err).Msg("last acks may not have reached the server; their events are delivered again")
	}
}

// clip cuts a text to a length in bytes and makes it valid UTF-8, as JSON and Postgres want it.
func clip(s string, limit int) string {
	if len(s) <= limit {
		return strings.ToValidUTF8(s, "\ufffd")
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}
