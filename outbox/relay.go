package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// RelayConfig configures a [Relay]. Zero values mean the documented defaults.
type RelayConfig struct {
	Schema       Schema        // default "mesh"
	PollInterval time.Duration // fallback when no wake-up arrives; default 1s, 10ms to 10min
	BatchSize    int           // rows read at once; 1 to 10,000; default 1,000, growing to 8,000 with the round trip to Postgres
	// Grace is how long the relay waits for NATS's ack before it sends an event again; default 10s, 1s to 1min. Each
	// ack of an earlier message restarts the wait.
	Grace time.Duration
	// MaxAttempts is how often the server may reject an event itself, for example as too large for the stream, before
	// the event is marked failed; 1 to 100. The default is 1, because the server would reject it again. Other events
	// wait during the repeats. An unreachable server or a full stream costs no attempt.
	MaxAttempts int
	// MaxInFlight bounds the messages that are sent and not yet acked; default 4096, 1 to 65,536. Outside of
	// atomic batches the bound is at most 2,048, plus 100 per millisecond of round trip.
	MaxInFlight int
	// MaxLag is how many unacked messages a consumer's owner may have, including those that wait for a retry; default
	// 100,000, 1 to 10,000,000. Above it, the owner's events wait in the table. All lagging owners also share a quarter
	// of the stream's bytes, so large events start to wait earlier.
	MaxLag int
	// ClaimTimeout is how long the relay waits for the outcome of an acked event, or for an overdue retry, before it
	// sends the event again; default 10 min, at least 1s.
	ClaimTimeout time.Duration
	// StreamRetention is how long the stream keeps messages that their owner has acked; default 1 h. The stream keeps
	// less when it is over 80% full, and more while an older message waits for its owner.
	StreamRetention time.Duration
	// Retention is how long a settled event is kept, with its attempts, failure records and dead letters; default 7
	// days, 1 min to 10 years. Its idempotency key is known for just as long. An unsettled event is never purged. The
	// row of a compensation command is kept until the command has ended, for at most a year.
	Retention time.Duration
	// InboxRetention is how long this database keeps the inbox notes of handlers made with [Handle]; default 30 days, and
	// it must exceed Retention. An event that is delivered again after that has its effect again. Notes stay while
	// their event is failed, or unsettled in this outbox. Only a running relay purges.
	InboxRetention time.Duration
	Logger         zerolog.Logger
	Slog           *slog.Logger // receives the log in place of Logger; set only one
	// TopicRetention is how long the log keeps a published event, unless its type has a retention of its own; default 7
	// days, 1 min to 10 years. An event stays until every subscriber has its copy.
	TopicRetention time.Duration
	// Gather is how long the relay lets new events collect under load, which trades latency for CPU time; default 10ms,
	// at most 100ms. It waits only while that time is expected to hold three events. A negative value turns it off.
	Gather time.Duration
}

const (
	defaultRetention      = 7 * 24 * time.Hour
	defaultInboxRetention = 30 * 24 * time.Hour
	minRetention          = time.Minute
	maxRetention          = 10 * 365 * 24 * time.Hour
)

// A Relay sends an outbox's committed events to NATS, and settles their rows from the handlers' outcomes.
//
// Any number of processes may run a relay for the same outbox. One is active and holds a 5 s lease; the others are
// standbys. A standby takes over within 1 s after the active relay stops, and within 7 s after it is killed.
type Relay struct {
	engine *relay.Relay
	db     *pgxpool.Pool
	schema Schema
}

// RelayStats holds a relay's counters since [NewRelay].
type RelayStats struct {
	Active      bool  // this relay holds the lease; false for a standby or a relay that cannot run
	Published   int64 // messages stored in the events stream for the first time
	Duplicates  int64 // messages that the stream reported as duplicates
	Settled     int64 // rows settled by outcomes
	Ignored     int64 // outcomes that changed no row: duplicate, superseded, or for a purged row
	Parked      int64 // rows marked failed because they can never be sent
	Retried     int64 // messages that were sent again because they were not acked
	Republished int64 // events sent again because their message or its outcome was lost
	Stranded    int64 // events found behind the relay's position after the outbox's sequence was reset
	Purged      int64 // rows deleted past their retention
}

// NewRelay makes a relay; [Relay.Run] runs it. The relay never closes the pool or the NATS connection.
//
// The relay takes no connection from db, so busy handlers cannot delay it. While it runs, it has a second pool with db's
// configuration, including the hooks and the limit, which must be at least 4. Relays with the same db share that pool.
//
// Direct connections are best. Through a proxy that pools transactions the relay receives no notifications, so an idle
// relay finds new events only at its poll interval.
func NewRelay(db *pgxpool.Pool, m *mesh.Mesh, cfg RelayConfig) (*Relay, error) {
	if db == nil || m == nil {
		return nil, errors.New("outbox: make a relay: the pool or the mesh is missing")
	}
	cfg.Schema = cmp.Or(cfg.Schema, DefaultSchema)
	log, logErr := check.Logger(cfg.Logger, cfg.Slog)
	cfg.Logger = logging.Or(log, *m.Logger())
	cfg.PollInterval = cmp.Or(cfg.PollInterval, time.Second)
	cfg.Gather = cmp.Or(cfg.Gather, 10*time.Millisecond)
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
	cfg.TopicRetention = cmp.Or(cfg.TopicRetention, defaultRetention)
	errs := []error{cfg.Schema.Check(), logErr}
	check := func(ok bool, field, want string, got any) {
		if !ok {
			errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf("must be %s, not %v", want, got)})
		}
	}
	check(cfg.PollInterval >= 10*time.Millisecond && cfg.PollInterval <= 10*time.Minute, "relay.pollInterval", "between 10ms and 10m", cfg.PollInterval)
	check(cfg.Gather <= 100*time.Millisecond, "relay.gather", "at most 100ms", cfg.Gather)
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
	check(cfg.TopicRetention >= minRetention && cfg.TopicRetention <= maxRetention, "relay.topicRetention", "between 1m and 10 years", cfg.TopicRetention)
	check(db.Config().MaxConns >= 4, "pool_max_conns", "at least 4", db.Config().MaxConns)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	host := func(db *pgxpool.Pool) relay.Host {
		return operator.NewRelayHost(operator.Operator{DB: db, Mesh: m, Schema: operator.Schema(cfg.Schema)})
	}
	engine := relay.New(db, m, host, relay.Config{
		Schema:          store.Schema(cfg.Schema),
		PollInterval:    cfg.PollInterval,
		Gather:          cfg.Gather,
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
		TopicRetention:  cfg.TopicRetention,
		Logger:          cfg.Logger,
	})
	return &Relay{engine: engine, db: db, schema: cfg.Schema}, nil
}

// Run relays events until ctx ends, then waits for outstanding acks from NATS and returns nil.
//
// It retries after failures of Postgres and NATS. It returns an error only if an operator is needed: for a schema of
// another version, [ErrCopy], a database that an adopted copy has replaced, a mismatched topology, or a closed NATS
// connection. If its NATS user lacks a permission, it logs an error and retries, without counting an attempt against any row.
//
// Only a relay that starts on a copy returns ErrCopy. If a copy takes the database's place later, as in a blue/green
// upgrade, the relay reports that, waits for `jetmesh outbox adopt`, and then goes on.
func (r *Relay) Run(ctx context.Context) error { return r.engine.Run(ctx) }

// Ready is for readiness probes, and contacts no server. It returns an error if sending events has kept failing
// for 20 s, if NATS stores no event, as after its disk was full, or if a missing permission has restarted the relay within
// the last 5 s. A standby is ready, and so is a relay that waits for room in a full stream.
func (r *Relay) Ready() error { return r.engine.Ready() }

// Stats returns the relay's counters. It is safe for concurrent use.
func (r *Relay) Stats() RelayStats { return RelayStats(r.engine.Stats()) }

// Engine is for jetmesh's own tests.
func (r *Relay) Engine() *relay.Relay { return r.engine }

// Collector returns the Prometheus metrics of the relay and its outbox. Register it once:
//
//	prometheus.MustRegister(relay.Collector())
//
// Every metric has the label schema, so relays of several outboxes can share a registry.
//
// The active relay exports the table's gauges. If no relay is active, every standby does. A scrape queries the table at
// most every 5 s, for at most 5 s, and omits these gauges if Postgres does not respond.
//
// The active relay also exports the state of the mesh's subscriptions and streams. A scrape fetches the streams' state
// at most every 15 s, for at most 2 s.
func (r *Relay) Collector() prometheus.Collector {
	return operator.NewCollector(r.engine, r.db, operator.Schema(r.schema))
}
