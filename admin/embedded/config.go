package embedded

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

// Config holds the settings of a [Server]. DB and Dir are required; any other zero field means the documented default.
type Config struct {
	// Defaults names the header of the tenant, if the program has tenants.
	Defaults mesh.Defaults

	// DB needs at least 4 connections, and a user that owns the schema or may create it. The server never closes it.
	DB     *pgxpool.Pool
	Schema outbox.Schema // default "mesh"; give your clients the same, with [outbox.Client.WithSchema]
	// MigrateURL is a direct connection to DB's database. If DB goes through a pooler such as PgBouncer, migrations use
	// it. Without it they work too, except that new indexes of a large outbox are left unbuilt, with a warning.
	MigrateURL string
	// Dir is the folder of the NATS store, the console's first token and the file env. It is created if it is missing.
	Dir string

	Service       string // see [service.Config]
	Subscriptions []mesh.Subscription
	Middleware    []mesh.Middleware                         // see [service.Config]
	RetryFor      time.Duration                             // see [service.Config]
	Workers       []func(context.Context, *mesh.Mesh) error // see [service.Config]
	Commands      bool                                      // see [service.Config]

	// ConsoleListen is the address of the console and the admin API, or "none"; default 127.0.0.1:8090. Only the active
	// instance listens on it.
	ConsoleListen string
	// Listen is the address of GET /metrics, /livez and /readyz, which need no authentication; default none. A waiting
	// instance listens on it too.
	Listen   string
	NATSPort int // the port of NATS on 127.0.0.1, for the command line; default: a free port, which the file env names

	// Mesh holds further settings, such as DrainTimeout. Streams get the sizes in its Topology. A new store's default
	// sizes are 256 MiB for events, 64 MiB for dead letters and 32 MiB for MaxLedger.
	Mesh        mesh.Config
	RelayConfig outbox.RelayConfig
	// Admin holds further settings of the console, such as Hosts and BackupKey. The server sets DB, Schema and Mesh,
	// and refuses Anonymous and Login. Without a BackupKey it uses a key in DB, so a dump reveals the secrets of rules and endpoints.
	Admin admin.Config

	// Logger receives the log. Left unset, the log goes to slog.Default(), from the level info on.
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
	log, err := check.Logger(cfg.Logger, cfg.Slog)
	cfg.Logger = logging.Or(log, logging.Default().Level(zerolog.InfoLevel))
	cfg.Schema = cmp.Or(cfg.Schema, cfg.RelayConfig.Schema, outbox.DefaultSchema)
	cfg.ConsoleListen = cmp.Or(cfg.ConsoleListen, "127.0.0.1:8090")
	_, serviceErr := service.New(cfg.service("nats://127.0.0.1", "nats://127.0.0.1")) // only checks the settings
	errs := []error{err, serviceErr}
	if cfg.Dir == "" {
		errs = append(errs, check.Errorf("Dir", "is missing: name a folder that outlives the process"))
	}
	if serviceErr == nil {
		errs = append(errs, cfg.checkAdmin())
	}
	if cfg.NATSPort < 0 || cfg.NATSPort > 65535 {
		errs = append(errs, check.Errorf("NATSPort", "must be between 0 and 65535, not %d", cfg.NATSPort))
	}
	if cfg.Mesh.Domain != "" {
		errs = append(errs, check.Errorf("Mesh.Domain", "is for leaf nodes, and the embedded NATS is none: leave it empty"))
	}
	if cfg.Admin.Anonymous {
		errs = append(errs, check.Errorf("Admin.Anonymous", "is refused, since a proxy can expose even a loopback address: use the token in Dir"))
	}
	if cfg.Admin.Login != nil {
		errs = append(errs, check.Errorf("Admin.Login", "works only in your own server: this console needs a token"))
	}
	return errors.Join(errs...)
}

// checkAdmin builds the admin API on a connection that leads nowhere. A waiting instance counts as ready, so it must
// find invalid settings before a deploy stops the active one.
func (cfg *Config) checkAdmin() error {
	m, err := mesh.New(new(nats.Conn), mesh.Config{Prefix: cfg.Mesh.Prefix, Logger: cfg.Logger})
	if err == nil {
		_, err = admin.New(cfg.admin(m))
	}
	return err
}

// admin returns the settings of the admin API.
func (cfg *Config) admin(m *mesh.Mesh) admin.Config {
	settings := cfg.Admin
	settings.DB = cfg.DB
	settings.Schema = cfg.Schema
	settings.Mesh = m
	return settings
}

// service returns the settings of the handlers and the relay.
func (cfg *Config) service(handlerURL, relayURL string) service.Config {
	return service.Config{
		DB: cfg.DB, Schema: cfg.Schema, NATSURL: handlerURL, RelayNATSURL: relayURL, NATSOptions: noReconnect, RelayNATSOptions: noReconnect,
		Subscriptions: cfg.Subscriptions, Middleware: cfg.Middleware, RetryFor: cfg.RetryFor, Workers: cfg.Workers, Commands: cfg.Commands,
		Service: cfg.Service, RelayConfig: cfg.RelayConfig, Mesh: cfg.Mesh, Logger: cfg.Logger,
	}
}
