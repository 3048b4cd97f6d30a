package service

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/pooler"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Config holds the settings of a [Service]. A zero field means the documented default.
type Config struct {
	// Defaults names the header of the tenant, if the program has tenants.
	Defaults mesh.Defaults

	// Service names the program in the console and on the command line; see [mesh.Config] for the default.
	Service string

	// DB is the database with the migrated outbox. The relay needs it, with at least 4 connections. Without a relay it
	// is only checked for readiness, and may be nil. The relay and the probes use a second pool with DB's configuration,
	// so handlers may share DB. The service never closes it.
	DB *pgxpool.Pool
	// DatabaseURL replaces DB in a program that has no pgx pool, such as one built on GORM. The service opens a pool of
	// its own when it runs, and closes it at the end.
	DatabaseURL string
	Schema      outbox.Schema // default "mesh"

	NATSURL       string        // NATS as the handlers' user, see [mesh.Connect]
	NATSOptions   []nats.Option // for NATSURL, such as the result of [mesh.KeyFrom]
	Subscriptions []mesh.Subscription
	Middleware    []mesh.Middleware // runs around every handler, the first outermost
	// RetryFor is how long a failing event is retried by the subscriptions that set neither RetryFor nor MaxAttempts;
	// default 23 h. See [mesh.Subscription].
	RetryFor time.Duration

	// Relay runs the outbox's relay in this process, in place of `jetmesh serve`. Every instance may set it: one relay
	// is active and the others stand by. Missing streams are then created, if the NATS user may create them.
	Relay bool
	// RelayNATSURL is NATS as the relay's user; default NATSURL. Setting it implies Relay.
	RelayNATSURL     string
	RelayNATSOptions []nats.Option // default NATSOptions, unless RelayNATSURL is set
	RelayConfig      outbox.RelayConfig

	// Commands submits the compensation commands that services wrote in their transactions, as the role commands of
	// `jetmesh serve` does. Set it if you use package saga/command and run no `jetmesh serve`.
	Commands bool
	// Workers run beside the handlers, on their mesh: a command executor or a saga relay, for example. Each must run
	// until its context ends, and is called again on a new connection. A worker's error stops the service.
	Workers []func(context.Context, *mesh.Mesh) error

	// Listen is the address of GET /metrics, /livez and /readyz, which need no authentication; default none.
	Listen string
	// Mesh holds further settings, such as Prefix, Domain and DrainTimeout. The service sets Role.
	Mesh mesh.Config

	// Logger receives the log. Left unset, warnings and errors go to slog.Default().
	Logger zerolog.Logger
	// Slog receives the log in place of Logger. Set only one of the two.
	Slog *slog.Logger
}

// prepare applies the defaults, and reports all invalid settings.
func (cfg *Config) prepare() error {
	cfg.Mesh.Defaults = cmp.Or(cfg.Defaults, cfg.Mesh.Defaults)
	if logging.IsZero(cfg.Logger) && cfg.Slog == nil {
		cfg.Logger, cfg.Slog = cfg.Mesh.Logger, cfg.Mesh.Slog
	}
	log, logErr := check.Logger(cfg.Logger, cfg.Slog)
	cfg.Logger = logging.Or(log, logging.Default())
	cfg.Mesh.Logger = cfg.Logger
	cfg.Mesh.Slog = nil
	cfg.Mesh.Middleware = slices.Concat(cfg.Middleware, cfg.Mesh.Middleware)
	cfg.Mesh.Service = cmp.Or(cfg.Service, cfg.Mesh.Service)
	cfg.Mesh.RetryFor = cmp.Or(cfg.RetryFor, cfg.Mesh.RetryFor)

	cfg.Schema = cmp.Or(cfg.Schema, cfg.RelayConfig.Schema, outbox.DefaultSchema)
	cfg.RelayConfig.Schema = cmp.Or(cfg.RelayConfig.Schema, cfg.Schema)
	cfg.Relay = cfg.Relay || cfg.RelayNATSURL != ""
	cfg.Mesh.CreateStreams = cfg.Mesh.CreateStreams || cfg.Relay
	if cfg.RelayNATSURL == "" {
		cfg.RelayNATSURL = cfg.NATSURL
		if cfg.RelayNATSOptions == nil {
			cfg.RelayNATSOptions = cfg.NATSOptions
		}
	}

	db, closeDB, dbErr := cfg.openDB(false)
	defer closeDB()
	errs := []error{logErr, dbErr, cfg.checkParts(db)}
	if cfg.NATSURL == "" && (cfg.handles() || cfg.RelayNATSURL == "") {
		errs = append(errs, check.Errorf("NATSURL", "is missing: it looks like nats://handler:password@host:4222"))
	}
	if cfg.Relay && cfg.DB == nil && cfg.DatabaseURL == "" {
		errs = append(errs, check.Errorf("DB", "is missing: the relay needs the outbox's database, as DB or DatabaseURL"))
	}
	if cfg.DB != nil && cfg.DatabaseURL != "" {
		errs = append(errs, check.Errorf("DatabaseURL", "is set together with DB: set only one"))
	}
	if cfg.RelayConfig.Schema != cfg.Schema {
		errs = append(errs, check.Errorf("RelayConfig.Schema", "differs from Schema: set only Schema"))
	}
	if !cfg.Relay && !cfg.handles() {
		errs = append(errs, check.Errorf("Subscriptions", "is empty and Relay is false, so there is nothing to run"))
	}
	return errors.Join(errs...)
}

// openDB returns DB, or a new pool for DatabaseURL, and a function that closes a new pool. Unless warm is true, a new
// pool opens no connection before it is used.
func (cfg *Config) openDB(warm bool) (db *pgxpool.Pool, closeDB func(), err error) {
	if cfg.DatabaseURL == "" {
		return cfg.DB, func() {}, nil
	}
	settings, err := pgxpool.ParseConfig(cfg.DatabaseURL)
	if err == nil {
		if !warm {
			settings.MinConns, settings.MinIdleConns = 0, 0
		}
		db, err = pooler.NewPool(context.Background(), settings)
	}
	if err != nil { // the error of pgx may show the password
		return nil, func() {}, check.Errorf("DatabaseURL", "cannot be parsed, or names a file that cannot be read: "+
			"it must look like postgres://user:password@host:5432/database")
	}
	return db, db.Close, nil
}

// checkParts builds the mesh and the relay on a connection that leads nowhere, to find their invalid settings early.
func (cfg *Config) checkParts(db *pgxpool.Pool) error {
	settings := cfg.Mesh
	settings.Role = ""
	m, err := mesh.New(new(nats.Conn), settings)
	if err != nil {
		return errors.Join(err, cfg.Schema.Check())
	}
	if cfg.Relay && db != nil {
		_, err = outbox.NewRelay(db, m, cfg.RelayConfig)
	} else {
		err = cfg.Schema.Check()
	}
	return errors.Join(err, engine.Check(cfg.Subscriptions))
}

// handles reports whether the service needs a connection as the handlers' user.
func (cfg *Config) handles() bool {
	return len(cfg.Subscriptions) > 0 || len(cfg.Workers) > 0 || cfg.Commands
}
