package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/relay"
	"jetmesh/outbox/internal/store"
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
	defaultRetention      = 7 * 24 * time.Hour
	defaultInboxRetention = 30 * 24 * time.Hour
	minRetention          = time.Minute
	maxRetention          = 10 * 365 * 24 * time.Hour
)

// A Relay publishes an outbox's committed events and settles their rows from the handlers' outcomes.
//
// Any number of processes may run a relay for the same outbox. One is active and holds a 5 s lease; the others are
// standbys. A standby takes over within 1 s after the active relay stops, and within 7 s after it is killed.
type Relay struct {
	engine *relay.Relay
	db     *pgxpool.Pool
	schema Schema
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
	cfg.Grace = cmp.Or(cfg.Grace, 10*time.Second)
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
	host := relayHost{Operator{DB: db, Mesh: m, Schema: cfg.Schema}}
	engine := relay.New(db, m, host, relay.Config{
		Schema:          store.Schema(cfg.Schema),
		PollInterval:    cfg.PollInterval,
		BatchSize:       cfg.BatchSize,
		GrowBatchSize:   growReads,
		Grace:           cfg.Grace,
		MaxAttempts:     cfg.MaxAttempts,
		MaxInFlight:     cfg.MaxInFlight,
		MaxLag:          cfg.MaxLag,
		ClaimTimeout:    cfg.ClaimTimeout,
		StreamRetention: cfg.StreamRetention,
		Retention:       cfg.Retention,
		InboxRetention:  cfg.InboxRetention,
		Logger:          cfg.Logger,
	})
	return &Relay{engine: engine, db: db, schema: cfg.Schema}, nil
}

// Run relays until ctx ends; then it waits for outstanding publish acks and returns nil.
// It waits out faults of Postgres and NATS, and returns an error for faults that need an operator: a schema of
// another version, [ErrCopy], a topology that differs, a closed connection. If its NATS user lacks a permission,
// it logs an error and retries, without counting an attempt against any row.
func (r *Relay) Run(ctx context.Context) error { return r.engine.Run(ctx) }

// Ready returns an error while all publishes of the relay fail, as they do once the disk of NATS was full. It is meant for
// readiness probes, and asks no server. A relay that stands by, or waits for room in a full stream, is ready.
// It also names a right whose lack has restarted the relay within the last 5 s.
func (r *Relay) Ready() error { return r.engine.Ready() }

// Stats returns the relay's counters. It is safe for concurrent use.
func (r *Relay) Stats() RelayStats { return RelayStats(r.engine.Stats()) }
