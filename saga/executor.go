package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Defaults of [Config].
const (
	defaultLease           = time.Minute
	defaultRollbackTimeout = 2 * time.Minute
	defaultSettleTimeout   = 10 * time.Second
	defaultRulesTimeout    = 10 * time.Minute
)

const defaultName = "saga"

// Size limits of a saga. They keep the DeadEventType event small enough for one NATS message.
const (
	maxSteps     = 100
	maxNameBytes = 256
	maxCodeBytes = 128
	maxTextBytes = 2048
)

// A Transactor runs fn in a Postgres transaction. It commits if fn returns nil; otherwise it rolls back and returns
// fn's error. If the Transactor retries, fn returns [ErrRetried] and the saga is undone, unless the first try
// committed. Once fn has succeeded, cancelling the caller's context no longer cancels ctx. The executor also uses the
// Transactor for a few reads.
type Transactor interface {
	InTx(ctx context.Context, fn func(tx pgx.Tx) error) error
}

// Config configures an [Executor].
type Config struct {
	// Defaults is the value that the service has. If its Tenant names another header than "tenant", that
	// header travels too, and separates Work.IDs.
	Defaults mesh.Defaults
	// Pool connects to the service's Postgres, where each step is logged before its call. Commits through it wake the
	// outbox relay immediately. Required, unless an executor with a Transactor is InMemory.
	Pool *pgxpool.Pool
	// Transactor runs the business transactions in place of Pool. Set it if another library manages transactions.
	// Both must connect to the same database.
	Transactor Transactor
	// Schema is the outbox's schema. Default "mesh".
	Schema outbox.Schema
	// ContextHeaders lists the headers that a saga's events get from its context, besides the tenant; see
	// [outbox.Client.WithContextHeaders]. A durable saga stores them, and a relay gives them to Lookup and Compensate.
	ContextHeaders []string
	// Service distinguishes the services that share a schema: at most 64 characters of A-Z a-z 0-9 _ . -. Steps are
	// stored with the code "Service/Code", and each service has its own Work.IDs. After a rename, the relay no longer
	// finds the actions of unfinished sagas. After setting or changing it, a repeat of an earlier Work.ID runs again.
	// Optional.
	Service string
	// Actions fulfil the requirements of aggregates.
	Actions Actions
	// Registry is an alternative to Actions, for programs that register their actions one by one.
	Registry *Registry
	// InMemory keeps the steps in memory instead of Postgres. That saves a commit for each call, but a crash leaves the
	// calls in effect, and no relay retries a failed undo.
	InMemory bool
	// Relay tunes the relay of [Executor.Run]. Its Pool, Schema, Registry, Service, Logger and Slog are replaced by
	// the executor's.
	Relay RelayConfig
	// Name is the default of Work.Name, at most 256 bytes; default "saga".
	Name string
	// Instance names this process for operators. Default: host name and process id.
	Instance string
	// Lease is how long a saga stays with its process without a renewal, before a relay may take it over. The process
	// renews the lease automatically. At least 1 s; default 1 min.
	Lease time.Duration
	// RollbackTimeout bounds the rollback of one saga in the caller's goroutine. The rollback continues even if the
	// caller's context ends. After the timeout the relay takes over; with InMemory, each remaining step gets one try.
	// Default 2 min.
	RollbackTimeout time.Duration
	// RulesTimeout bounds each Apply, and the Rules of a saga that has called actions. After the timeout their context
	// is cancelled, the lease is no longer renewed, and the saga is undone. Default 10 min.
	RulesTimeout time.Duration
	// SettleTimeout bounds how long the executor keeps asking Postgres whether a saga committed. Default 10 s.
	SettleTimeout time.Duration
	Logger        zerolog.Logger // left unset, warnings and errors go to slog.Default()
	Slog          *slog.Logger   // receives the log in place of Logger; set only one
}

// An Executor runs sagas. Safe for concurrent use; there is nothing to close.
type Executor struct {
	cfg     Config
	box     outbox.Client[pgx.Tx]
	tx      Transactor
	actions serviceActions
	// These four are nil with InMemory. log is store, unless a test has wrapped it.
	store   *postgresLog
	log     sagaLog
	relay   *Relay
	standby *standby
	metrics

	sizeLimit          atomic.Pointer[sizeLimit]
	sameDatabase       atomic.Bool
	knownLogName       atomic.Pointer[string]
	relayCheckThrottle throttle
}

// New returns an Executor. The error lists all invalid settings.
//
// For as long as the program holds the executor, it stands in for a missing relay: every 30 s it undoes the overdue
// sagas of its actions, up to seven days old. So does its first saga with a call, which then takes up to 30 s longer.
func New(cfg Config) (*Executor, error) {
	log, logErr := check.Logger(cfg.Logger, cfg.Slog)
	cfg.Logger = logging.Or(log, logging.Default())
	if header := cfg.Defaults.Tenant; header != "" && header != tenant.Header && !slices.Contains(cfg.ContextHeaders, header) {
		cfg.ContextHeaders = append(slices.Clip(cfg.ContextHeaders), header)
	}
	cfg.Schema = cmp.Or(cfg.Schema, outbox.DefaultSchema)
	cfg.Name = cmp.Or(cfg.Name, defaultName)
	cfg.Instance = cmp.Or(cfg.Instance, defaultInstance())
	cfg.Lease = cmp.Or(cfg.Lease, defaultLease)
	cfg.RollbackTimeout = cmp.Or(cfg.RollbackTimeout, defaultRollbackTimeout)
	cfg.SettleTimeout = cmp.Or(cfg.SettleTimeout, defaultSettleTimeout)
	cfg.RulesTimeout = cmp.Or(cfg.RulesTimeout, defaultRulesTimeout)
	x := &Executor{cfg: cfg, tx: cfg.Transactor, metrics: newMetrics("executor")}
	if x.tx == nil {
		x.tx = poolTransactor{cfg.Pool, cfg.Schema}
	}
	x.box = outbox.New(nil).WithSchema(cfg.Schema).WithContextHeaders(cfg.ContextHeaders...)
	errs := []error{logErr, check.Tenant(cfg.Defaults.Tenant), travel.List(cfg.ContextHeaders).Check()}
	bad := func(is bool, text string) {
		if is {
			errs = append(errs, errors.New(text))
		}
	}
	bad(cfg.Pool == nil && cfg.Transactor == nil, "Pool is missing")
	bad(cfg.Pool == nil && cfg.Transactor != nil && !cfg.InMemory,
		"Pool is missing, so a crash would leave a saga's calls in effect: set Pool to the Transactor's database, or accept that with InMemory")
	bad(cfg.Actions != nil && cfg.Registry != nil, "Actions and Registry are both set; use one")
	bad(cfg.RulesTimeout < 0, "RulesTimeout is negative")
	bad(cfg.Lease < time.Second, "Lease must be at least 1 s")
	bad(cfg.RollbackTimeout < 0, "RollbackTimeout is negative")
	bad(cfg.SettleTimeout < 0, "SettleTimeout is negative")
	errs = append(errs, cfg.Schema.Check(), checkService(cfg.Service), checkText("Name", cfg.Name, maxNameBytes), checkText("Instance", cfg.Instance, maxTextBytes))
	if cfg.Actions != nil {
		reg, err := cfg.Actions.registry()
		x.cfg.Registry = reg
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("saga: make an executor: %w", err)
	}
	x.actions = actionsOf(x.cfg.Registry, cfg.Service, false)
	if !cfg.InMemory {
		x.store = &postgresLog{readcommitted.DB{Pool: cfg.Pool}, cfg.Schema}
		x.log = x.store
		var err error
		if x.relay, err = NewRelay(x.relayConfig()); err != nil {
			return nil, err
		}
		x.relay.purgedService = &x.cfg.Service // even without a name and actions
		x.standby = newStandby(x.relay, x.actions)
	}
	return x, nil
}

func (x *Executor) relayConfig() RelayConfig {
	cfg := x.cfg.Relay
	cfg.Pool = x.cfg.Pool
	cfg.Schema = x.cfg.Schema
	cfg.Registry = x.cfg.Registry
	cfg.Service = x.cfg.Service
	cfg.Logger = x.cfg.Logger
	cfg.Slog = nil // the executor's Logger already writes to its Slog
	cfg.Instance = cmp.Or(cfg.Instance, x.cfg.Instance)
	cfg.Lease = cmp.Or(cfg.Lease, x.cfg.Lease)
	return cfg
}

// Run undoes the sagas of crashed processes, retries failed compensations and purges old sagas until ctx ends, see
// [Relay.Run]. Call it in at least one process of the service; all may. Without it, undos come up to a minute later
// (see [New]), and nothing is purged.
func (x *Executor) Run(ctx context.Context) error {
	if x.relay == nil {
		return errors.New("saga: an executor with InMemory has no relay to run: remove InMemory, or do not call Run")
	}
	return x.relay.Run(ctx)
}

// Relay returns the relay of [Executor.Run], for [Relay.RunOnce]. It is nil with Config.InMemory.
func (x *Executor) Relay() *Relay { return x.relay }

// Execute runs one [Work] as a saga; the package comment describes the phases. To change several aggregates together,
// use a [Unit].
func Execute[A Aggregate](ctx context.Context, x *Executor, c Work[A]) error {
	u := x.Unit()
	Add(u, c)
	return u.Commit(ctx)
}

// poolTransactor is the default Transactor. It wakes the outbox relay after each commit that wrote events.
type poolTransactor struct {
	pool   *pgxpool.Pool
	schema outbox.Schema
}

func (t poolTransactor) InTx(ctx context.Context, fn func(tx pgx.Tx) error) error {
	// Not Client.InTx, which would choose a trace id before the first event does.
	return outbox.New(t.pool).Core().InTx(ctx, func(tx pgx.Tx) error {
		tx.(interface{ KeepOpen() }).KeepOpen()
		return fn(tx)
	})
}

func defaultInstance() string {
	host, _ := os.Hostname()
	return fmt.Sprintf("%s/%d", host, os.Getpid())
}
