package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/outbox/recurrer"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/pg/ownpool"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	ackTimeout       = 10 * time.Second // how long the relay waits for an answer from NATS
	maxBytesInFlight = 8 << 20
)

// Config is outbox.RelayConfig with its defaults applied and its values checked. The fields are documented there.
type Config struct {
	Schema          store.Schema
	PollInterval    time.Duration
	Gather          time.Duration
	BatchSize       int
	GrowBatchSize   bool // true if BatchSize was not configured, and may grow with the latency to Postgres
	Grace           time.Duration
	MaxAttempts     int
	MaxInFlight     int
	MaxLag          int
	ClaimTimeout    time.Duration
	StreamRetention time.Duration
	Retention       time.Duration
	InboxRetention  time.Duration
	TopicRetention  time.Duration
	Logger          zerolog.Logger
}

// A Relay runs sessions one after another, and holds the state that outlives them.
type Relay struct {
	appPool *pgxpool.Pool // the application's pool; its handlers may be using all of its connections
	newHost func(*pgxpool.Pool) Host

	db     readcommitted.DB // the relay's own pool while Run runs, otherwise appPool
	host   Host             // uses the same pool as db
	m      *mesh.Mesh
	cfg    Config
	tuning tuning.Values
	log    zerolog.Logger
	stats  relayStats

	activeLoops    atomic.Pointer[loops] // nil unless a session is running
	durables       map[string]*owner     // owners from the last session, kept for their ack floor history
	subscriptions  subscriptions         // the latest listing of the mesh's durables, for metrics
	mode           modeChooser           // the publish mode and its measurements, kept across sessions
	formerLease    *lease                // of the last session; it knows a later renewal than the checkpoint
	checkedLease   *lease                // of the last session that has compared the database with the checkpoint
	clock          dbClock
	messagesLostAt time.Time // by the mesh's clock; zero unless handlers may still run on messages that NATS has lost
	strandedCursor int64     // seq at which strandedLoop resumes its search for overlooked rows
	sawOriginal    bool      // this Run has found a database that is no copy, so a copy is no longer fatal
	hadSchema      bool      // a session has found the schema in order
	awaitsAdoption bool

	health   health
	recurrer recurrer.Recurrer
}

type relayStats struct {
	published, duplicates, settled, ignored, parked, retried atomic.Int64
	republished, stranded, purged, purgeScanned              atomic.Int64
	active                                                   atomic.Bool
	topics                                                   topiclog.Metrics
	meters
}

// New returns a relay. It starts no goroutine.
func New(db *pgxpool.Pool, m *mesh.Mesh, newHost func(*pgxpool.Pool) Host, cfg Config) *Relay {
	log := cfg.Logger.With().Str("schema", string(cfg.Schema)).Logger()
	r := &Relay{appPool: db, newHost: newHost, m: m, cfg: cfg, log: log, tuning: engine.Of(m).Bus.Tuning}
	r.health.grace = cfg.Grace
	r.recurrer = recurrer.Recurrer{Schema: cfg.Schema, Instance: m.Instance(), Timeout: r.tuning.SettleTimeout, Log: log,
		Retention: cfg.Retention, TopicRetention: cfg.TopicRetention}
	r.usePool(db)
	return r
}

func (r *Relay) usePool(db *pgxpool.Pool) {
	r.host = r.newHost(db)
	r.db = readcommitted.DB{Pool: db}
	r.recurrer.DB = r.db
}

// Stats converts to outbox.RelayStats, which documents the fields.
type Stats struct {
	Active                                                                                  bool
	Published, Duplicates, Settled, Ignored, Parked, Retried, Republished, Stranded, Purged int64
}

// Stats returns the relay's counters. It is safe for concurrent use.
func (r *Relay) Stats() Stats {
	return Stats{
		Active: r.stats.active.Load(), Published: r.stats.published.Load(), Duplicates: r.stats.duplicates.Load(),
		Settled: r.stats.settled.Load(), Ignored: r.stats.ignored.Load(), Parked: r.stats.parked.Load(), Retried: r.stats.retried.Load(),
		Republished: r.stats.republished.Load(),
		Stranded:    r.stats.stranded.Load(),
		Purged:      r.stats.purged.Load(),
	}
}

// Position reports the reader's progress. Rows below low are settled, have a tracked_status, or are awaited in a gap of
// the sequence. Rows at or above unread have not been read. active is false unless this relay has a running session.
func (r *Relay) Position() (low, unread int64, active bool) {
	s := r.activeLoops.Load()
	if s == nil {
		return 0, 0, false
	}
	return s.reader.low.Load(), s.reader.progress.Load() + 1, true
}

// Ready returns an error while the relay cannot work.
func (r *Relay) Ready() error { return r.health.ready() }

// Logger returns the relay's logger, which has the field schema.
func (r *Relay) Logger() *zerolog.Logger { return &r.log }

// Run starts a new session after each failure, with backoff, until ctx ends or an error needs an operator.
func (r *Relay) Run(ctx context.Context) error {
	ctx, stopAdvice := advice.Receive(ctx, r.log)
	defer stopAdvice()
	own, release, err := ownpool.OpenAtMost(r.appPool, r.tuning.MaxConns)
	if err != nil {
		return fmt.Errorf("outbox: start the relay: %w", err)
	}
	defer release()
	r.usePool(own)
	defer r.usePool(r.appPool)
	defer r.health.reportFailures(r.m, r.db, r.cfg.Schema)()
	defer r.recurrer.RunBetweenSessions(ctx)()
	r.sawOriginal = false
	for b := retry.Start(100*time.Millisecond, 2*time.Second); ctx.Err() == nil; b.Wait(ctx) {
		err := r.session(ctx)
		r.stats.active.Store(false)
		r.activeLoops.Store(nil)
		r.health.tasks.End()
		if ctx.Err() != nil {
			return nil
		}
		if errors.As(err, new(*fatalError)) { // a schema that is half restored looks wrong in many ways
			err = cmp.Or(r.checkRestored(ctx), err)
		}
		r.health.recordDenial(err)
		r.health.restarts.Note(err)
		if fatal := (*fatalError)(nil); errors.As(err, &fatal) {
			return fatal.error
		}
		if errors.Is(err, nats.ErrConnectionClosed) {
			return fmt.Errorf("outbox: the relay's NATS connection was closed: %w", err)
		}
		b.ResetAfter(10 * time.Second)
		if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
			b.Pause = 2 * time.Second
			r.log.Error().Err(err).Str("subject", denied.Subject).Dur("pause", b.Pause).Msg("relay restarting: its NATS user lacks a permission")
		} else if errors.Is(err, lasterror.ErrAwaitsAdoption) {
			r.beginAwaitingAdoption()
		} else if errors.Is(err, ErrReconnected) {
			r.log.Info().Err(err).Msg("relay restarting")
		} else {
			pgoutage.Retry(r.log, r.appPool, err).Dur("pause", b.Pause).Msg("relay restarting")
		}
	}
	return nil
}

// validate checks the schema's version and the topology. A mismatch is a fatal error.
func (r *Relay) validate(ctx context.Context) error {
	conn, err := r.db.Pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	defer conn.Release()
	if err := conn.Ping(ctx); err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	pgoutage.End(r.log, r.appPool)
	if err := r.host.ValidateSchema(ctx, conn.Conn()); err != nil {
		return err
	}
	if err := r.checkRestored(ctx); err != nil {
		return err
	}
	r.hadSchema = true
	r.recurrer.SchemaValid.Store(true)
	err = engine.Of(r.m).Topology.EnsureTopology(ctx)
	if bus.Unreachable(err) || engine.Of(r.m).Bus.AwaitsStreams(err) { // a stream whose creation timed out may also be reported as missing
		return err
	}
	if differs := (*meshtype.TopologyError)(nil); errors.As(err, &differs) {
		return &fatalError{err}
	}
	return err
}

// logFault starts a log entry for an operation that will be retried. A missing permission needs an operator, so it is
// logged as an error, with its subject. Other errors use the given level.
func (r *Relay) logFault(level zerolog.Level, err error) *zerolog.Event {
	if level == zerolog.WarnLevel {
		r.health.upkeep.Note(err)
	}
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return r.log.Error().Err(err).Str("subject", denied.Subject)
	}
	if level == zerolog.WarnLevel {
		return pgoutage.Retry(r.log, r.appPool, err)
	}
	return r.log.WithLevel(level).Err(err)
}
