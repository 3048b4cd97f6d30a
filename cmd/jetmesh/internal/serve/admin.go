package serve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/roles"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// AdminSettings holds the flags of the admin API server.
type AdminSettings struct {
	Listen string
	hosts  []string
	name   string
	Notify notifySettings

	consoleURL, traceURL, runbookURL string
	hiddenFields                     []string
	environment                      string
	userHeader                       string
	trustedProxies                   []string
	backupKey                        string
	commandRetention, outboxTimeout  time.Duration
}

// Register adds the flags of the admin API, the console and notifications.
func (a *AdminSettings) Register(flags *pflag.FlagSet) {
	flags.StringVar(&a.Listen, "admin-listen", "127.0.0.1:8080", "address of the admin API; with none, only other admin servers reach this one, through NATS")
	flags.StringVar(&a.name, "outbox-name", "", "name of this outbox in consoles and for --outbox (default: the database's name)")
	flags.DurationVar(&a.outboxTimeout, "outbox-timeout", 0, "how long each outbox has for its part of an answer about all of them, below 10s (default 2s)")
	flags.StringSliceVar(&a.hosts, "admin-hosts", nil, "host names that the admin API accepts besides localhost and IP addresses (default: none)")
	flags.StringVar(&a.consoleURL, "console-url", "", "public URL of this server for links in notifications, such as https://mesh.example.com (default: links are paths)")
	flags.StringVar(&a.environment, "console-environment", "", "name shown in the console's header and browser tab, such as production (default: none)")
	flags.StringVar(&a.traceURL, "console-trace-url", "", "URL of a trace in your tracing tool, with the placeholder {traceId} (default: none)")
	flags.StringVar(&a.runbookURL, "console-runbook-url", "", "URL of your runbook for a failure, with the placeholders {consumer} and {eventType} (default: none)")
	flags.StringSliceVar(&a.hiddenFields, "admin-hide-fields", nil, "names of JSON fields whose values are hidden in all payloads that the admin API shows (default: none)")
	flags.StringVar(&a.userHeader, "admin-proxy-user-header", "", "header by which a trusted proxy names the user for the audit log, such as X-Forwarded-User (default: none)")
	flags.StringSliceVar(&a.trustedProxies, "admin-trusted-proxies", nil, "networks of the proxies that may name the user, such as 10.0.0.0/8 (default: none)")
	settings.RegisterBackupKey(flags, &a.backupKey)
	flags.DurationVar(&a.commandRetention, "command-retention", 0, "how long a compensation command is kept after an operator skipped it or marked it handled (default 720h)")
	a.Notify.register(flags)
}

// Config returns the admin configuration from the flags. The caller adds the database and the mesh.
func (a *AdminSettings) Config() admin.Config {
	return admin.Config{Hosts: a.hosts, ConsoleURL: a.consoleURL, TraceURL: a.traceURL, RunbookURL: a.runbookURL, HiddenFields: a.hiddenFields, ProxyUserHeader: a.userHeader, TrustedProxies: a.trustedProxies,
		OutboxName: a.name, OutboxTimeout: a.outboxTimeout, Environment: a.environment, BackupKey: a.backupKey, CommandRetention: a.commandRetention}
}

// runAdmin runs the admin role on its own NATS connection, and restarts the role if that connection closes.
func runAdmin(ctx context.Context, s *settings.Settings, r *roleSet, pool *pgxpool.Pool, topology mesh.Topology, monitor *Monitor, log zerolog.Logger, printAddress, started func()) error {
	own := s.ForRole(mesh.RoleAdmin, r.adminURL)
	if r.admin.Listen == "" {
		return settings.NewUsageError(errors.New("--admin-listen is empty: give an address, or none"))
	}
	client, err := r.webhook.Client()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	notifyConfig, err := r.admin.Notify.Config(client)
	if err != nil {
		return err
	}
	base := r.admin.Config()
	if err := r.login.apply(&base); err != nil {
		return err
	}
	var await func(context.Context) error
	connect := func() (nc *nats.Conn, err error) {
		nc, await, err = own.OpenNATS(log)
		return nc, err
	}
	// The API starts before NATS is connected, so that it can report the outage.
	return engine.KeepConnected(ctx, connect, func(ctx context.Context, nc *nats.Conn) error {
		m, err := mesh.New(nc, mesh.Config{Prefix: s.Prefix, Domain: s.NATS.Domain, Topology: topology, CreateStreams: true, Role: mesh.RoleAdmin, Logger: log})
		if err != nil {
			return s.Explain(err)
		}
		defer monitor.AddRole(roleAdmin, nc)()
		cfg := base
		cfg.DB = pool
		cfg.Schema = outbox.Schema(s.Schema)
		cfg.Mesh = m
		cfg.Notify = notifyConfig
		cfg.Webhooks = r.webhook.ClientConfig()
		cfg.Gatherer = monitor.Registry
		cfg.NotReady = monitor.Checker.More
		cfg.Logger = log
		a, err := admin.New(cfg)
		if err != nil {
			return s.Explain(err)
		}
		export := func() (func(), error) { return monitor.AddCollectors(a.Collector()) }
		if !r.enabled[roleRelay] && !r.enabled[roleCommands] && !r.enabled[roleWebhook] {
			export = func() (func(), error) { return monitor.Watch(m, a.Collector()) }
		}
		done, err := export()
		if err != nil {
			return err
		}
		defer done()
		var l net.Listener
		if r.admin.Listen != "none" {
			if l, err = net.Listen("tcp", r.admin.Listen); err != nil {
				return fmt.Errorf("--admin-listen: %w", err)
			}
			r.admin.Listen = l.Addr().String() // reuse this port if the role restarts
			printAddress()
		}
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return ServeAPI(ctx, m, a, l) })
		g.Go(func() error {
			if err := await(ctx); err != nil {
				return err
			}
			if err := upkeep.AwaitTopology(ctx, m, topology); err != nil {
				return s.Explain(err)
			}
			r.topologyApplied()
			started()
			return nil
		})
		return g.Wait()
	})
}

// ServeAPI serves the admin API until ctx ends, the NATS connection closes permanently, or the API fails. Without
// a listener it answers only other admin servers.
func ServeAPI(ctx context.Context, m *mesh.Mesh, a *admin.Admin, l net.Listener) error {
	ctx, stop := natsconn.UntilClosed(ctx, m.Conn())
	defer stop()
	return roles.Admin(ctx, a, l)
}
