package outbox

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

	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// RelayConfig of a [Relay]. The zero value means the documented defaults.
type RelayConfig struct {
	Schema       Schema        // default "mesh"
	PollInterval time.Duration // fallback when no wake-up arrives; default 1s, 10ms to 10min
	BatchSize    int           // rows read at once; 1 to 10,000; default 1,000, growing to 8,000 with the round trip to Postgres
	// Grace is how long the server may leave a publish without an answer before it is repeated; default 10s, 1s to 1min.
	// Each answer to an earlier publish starts that time anew.
	Grace time.Duration
	// MaxAttempts is how often the server may refuse an event itself, such as one that is too large for the stream, before it
	// fails; default 1, since it would refuse it again, up to 100. Other events wait for the
	// repetitions. An unreachable server or a full stream costs no attempt.
	MaxAttempts int
	MaxInFlight int // messages published and not yet acked; default 4096, 1 to 65,536. Outside of atomic batches at most 2,048, plus 100 per millisecond of round trip
	// MaxLag is how many messages the owner of a consumer may have unanswered, those that wait for a retry
	// included, before further events of it wait in the table; default 100,000, 1 to 10,000,000. All owners that lag
	// share a quarter of the stream's bytes, so large events wait earlier.
	MaxLag int
	// ClaimTimeout is how long an event that was published, handled and acked may be without an outcome, and a
	// retry overdue, before it is published again; default 10 min, at least 1s.
	ClaimTimeout time.Duration
	// StreamRetention is how long the stream keeps messages that their owner has answered for, for taps that
	// come late; default 1 h. It keeps fewer when it is filled above four fifths, and more while an older message waits for
	// its owner.
	StreamRetention time.Duration
	// Retention is how long a settled event is kept, with its attempts, failure records and dead letters;
	// default 7 days, 1 min to 10 years. So long is its idempotency key known, too. An event that is not settled is
	// kept for ever, and the row of a compensation command until that has ended, a year at most.
	Retention time.Duration
	// InboxRetention is how long the inbox notes of handlers made with [Once] in this database are kept; default 30 days,
	// longer than Retention. An event that is delivered again later has its effect again, unless it has failed or stands
	// unsettled in this outbox: notes of those stay. In a database without a relay nothing is purged.
	InboxRetention time.Duration
	Logger         zerolog.Logger
}

const (
	ackTimeout    = 10 * time.Second // how long the relay waits for an answer from NATS
	bytesInFlight = 8 << 20
)

// A Relay publishes an outbox's committed events, and settles its rows by the outcomes that come back.
// Any number of processes may run one for the same outbox: one works, by a lease of 5 s; when it is
// stopped the next one begins within a second, when it is killed within seven.
type Relay struct {
	db    readcommitted.DB
	m     *mesh.Mesh
	cfg   RelayConfig
	log   zerolog.Logger
	stats relayStats

	readTimeout   time.Duration
	growReads     bool                   // BatchSize is the default
	working       atomic.Pointer[loops]  // nil: none
	denial        atomic.Pointer[denial] // that ended the latest session
	validated     bool                   // the streams have existed, so a missing one was lost and is waited for
	durables      map[string]*owner      // as the last session knew them; how far they were outlives it
	subscriptions subscriptions          // for metrics
	pace          pace                   // the publisher's; what was measured outlives the session
	clock         dbClock
	searched      int64 // up to here the search for stranded rows has come; strandedLoop's own

	unstored unstored
}

type relayStats struct {
	published, duplicates, settled, ignored, parked, retried atomic.Int64
	republished, stranded, purged, looked                    atomic.Int64
	active                                                   atomic.Bool
	meters
}

// RelayStats counts since the relay was made.
type RelayStats struct {
	Active      bool  // this relay works; false: it waits, or cannot
	Published   int64 // messages stored in the events stream for the first time
	Duplicates  int64 // publishes that the stream had already
	Settled     int64 // rows settled by outcomes
	Ignored     int64 // outcomes that changed no row: doubled, overtaken, or of a purged row
	Parked      int64 // rows that can never be published
	Retried     int64 // publishes that were repeated because their fate was unknown
	Republished int64 // events published again because their message or its outcome was lost
	Stranded    int64 // events found where no relay would have read them, since the outbox's numbers had begun anew
	Purged      int64 // rows deleted past their retention
}

// NewRelay makes a relay; [Relay.Run] runs it. It never closes pool or connection. The pool
// needs at least 4 connections. They should be sessions: through a proxy that pools transactions the
// relay hears no notifications, and an idle one finds an event only by its poll interval.
func NewRelay(db *pgxpool.Pool, m *mesh.Mesh, cfg RelayConfig) (*Relay, error) {
	if db == nil || m == nil {
		return nil, errors.New("outbox: make a relay: the pool or the mesh is missing")
	}
	cfg.Schema = cmp.Or(cfg.Schema, DefaultSchema)
	cfg.Logger = logging.Or(cfg.Logger, *m.Logger())
	cfg.PollInterval = cmp.Or(cfg.PollInterval, time.Second)
	growReads := cfg.BatchSize == 0
	cfg.BatchSize = cmp.Or(cfg.BatchSize, 1000)
	cfg.Grace = cmp.Or(cfg.Grace, ackTimeout)
	cfg.MaxAttempts = cmp.Or(cfg.MaxAttempts, 1)
	cfg.MaxInFlight = cmp.Or(cfg.MaxInFlight, 4096)
	cfg.MaxLag = cmp.Or(cfg.MaxLag, 100_000)
	cfg.ClaimTimeout = cmp.Or(cfg.ClaimTimeout, 10*time.Minute)
	cfg.StreamRetention = cmp.Or(cfg.StreamRetention, time.Hour)
	cfg.Retention = cmp.Or(cfg.Retention, defaultRetention)
	cfg.InboxRetention = cmp.Or(cfg.InboxRetention, defaultInboxRetention)
	errs := []error{cfg.Schema.Check()}
	check := func(ok bool, field, want string, got any) {
		if !ok {
			errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf("must be %s, not %v", want, got)})
		}
	}
	check(cfg.PollInterval >= 10*time.Millisecond && cfg.PollInterval <= 10*time.Minute, "relay.pollInterval", "between 10ms and 10m", cfg.PollInterval)
	check(cfg.BatchSize >= 1 && cfg.BatchSize <= 10_000, "relay.batchSize", "between 1 and 10,000", cfg.BatchSize)
	check(cfg.Grace >= time.Second && cfg.Grace <= time.Minute, "relay.grace", "between 1s and 1m", cfg.Grace)
	check(cfg.MaxAttempts >= 1 && cfg.MaxAttempts <= 100, "relay.maxAttempts", "between 1 and 100", cfg.MaxAttempts)
	check(cfg.MaxInFlight >= 1 && cfg.MaxInFlight <= 65_536, "relay.maxInFlight", "between 1 and 65,536", cfg.MaxInFlight)
	check(cfg.MaxLag >= 1 && cfg.MaxLag <= 10_000_000, "relay.maxLag", "between 1 and 10,000,000", cfg.MaxLag)
	check(cfg.ClaimTimeout >= time.Second, "relay.claimTimeout", "at least 1s", cfg.ClaimTimeout)
	check(cfg.StreamRetention >= time.Second, "relay.streamRetention", "at least 1s", cfg.StreamRetention)
	check(cfg.Retention >= minRetention && cfg.Retention <= maxRetention, "relay.retention", "between 1m and 10 years", cfg.Retention)
	check(cfg.InboxRetention > cfg.Retention && cfg.InboxRetention <= maxRetention, "relay.inboxRetention",
		fmt.Sprintf("longer than relay.retention (%s) and at most 10 years", cfg.Retention), cfg.InboxRetention)
	check(db.Config().MaxConns >= 4, "pool_max_conns", "at least 4", db.Config().MaxConns)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return &Relay{db: readcommitted.DB{Pool: db}, m: m, cfg: cfg, readTimeout: readTimeout, growReads: growReads, log: cfg.Logger.With().Str("schema", string(cfg.Schema)).Logger()}, nil
}

// Stats may be called at any time.
func (r *Relay) Stats() RelayStats {
	return RelayStats{
		Active: r.stats.active.Load(), Published: r.stats.published.Load(), Duplicates: r.stats.duplicates.Load(),
		Settled: r.stats.settled.Load(), Ignored: r.stats.ignored.Load(), Parked: r.stats.parked.Load(), Retried: r.stats.retried.Load(),
		Republished: r.stats.republished.Load(),
		Stranded:    r.stats.stranded.Load(),
		Purged:      r.stats.purged.Load(),
	}
}

// Run relays until ctx ends; then it waits for outstanding publish acks and returns nil.
// It waits out faults of Postgres and NATS, and returns an error for faults that need an operator: a schema of
// another version, [ErrCopy], a topology that differs, a closed connection. If its NATS user lacks a permission,
// it logs an error and retries, without counting an attempt against any row.
func (r *Relay) Run(ctx context.Context) error {
	for b := retry.Start(100*time.Millisecond, 2*time.Second); ctx.Err() == nil; b.Wait(ctx) {
		err := r.session(ctx)
		r.stats.active.Store(false)
		r.working.Store(nil)
		if ctx.Err() != nil {
			return nil
		}
		r.noteDenial(err)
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
		} else {
			logging.Retry(r.log, err).Dur("pause", b.Pause).Msg("relay restarting")
		}
	}
	return nil
}

// fatalError ends Run instead of being waited out.
type fatalError struct{ error }

// validate refuses to work on a schema of another version, or a topology that differs.
func (r *Relay) validate(ctx context.Context) error {
	conn, err := r.db.Pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	defer conn.Release()
	if err := conn.Ping(ctx); err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	err = r.cfg.Schema.ValidateMigrations(ctx, conn.Conn())
	if wrong := (*SchemaError)(nil); errors.As(err, &wrong) {
		return &fatalError{err}
	}
	if err != nil {
		return err
	}
	err = r.m.EnsureTopology(ctx)
	if differs := (*mesh.TopologyError)(nil); errors.As(err, &differs) && !(r.validated && differs.Missing) {
		return &fatalError{err}
	}
	r.validated = r.validated || err == nil
	return err
}
