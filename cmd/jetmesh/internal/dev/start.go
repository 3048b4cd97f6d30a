package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/gofrs/flock"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/identity"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// start starts the servers and builds the components, but does not run the components yet.
func (d *dev) start(ctx context.Context) error {
	for _, step := range []func(context.Context) error{d.openData, d.startPostgres, d.startNATS, d.connect, d.applyTopology, d.migrate, d.assemble, d.addDatabases, d.setUpAdminAndMetrics} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// openData creates the state folder and locks it against other `jetmesh dev` processes.
func (d *dev) openData(context.Context) (err error) {
	if d.dataDir == "" {
		if d.dataDir, err = stateDir(os.Geteuid() == 0); err != nil {
			return err
		}
	}
	if d.dataDir, err = filepath.Abs(d.dataDir); err != nil {
		return err
	}
	if err := makeDataDir(d.dataDir, os.Geteuid() == 0); err != nil {
		return fmt.Errorf("state folder: %w (choose one with --data)", err)
	}
	lock := flock.New(filepath.Join(d.dataDir, "dev.lock"))
	locked, err := lock.TryLock()
	if err != nil {
		return fmt.Errorf("lock %s: %w (choose another folder with --data)", d.dataDir, err)
	}
	if !locked {
		return fmt.Errorf("another `jetmesh dev` is running in %s: stop it, or choose another folder with --data", d.dataDir)
	}
	d.onStop(lock.Unlock)
	return nil
}

// stateDir returns the default state folder, following the XDG specification. Root gets /var/lib/jetmesh, because
// Postgres then runs as another user, who cannot enter root's home.
func stateDir(root bool) (string, error) {
	if root {
		return "/var/lib/jetmesh", nil
	}
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) { // the specification says to ignore relative paths
		return filepath.Join(dir, "jetmesh"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("no default state folder: %w: give --data", err)
	}
	return filepath.Join(home, ".local", "state", "jetmesh"), nil
}

// makeDataDir creates the folder, or sets the permissions of an existing empty one. For root the mode is 0711, so that
// the user who runs Postgres can pass through.
func makeDataDir(dir string, root bool) error {
	mode := os.FileMode(0o700)
	if root {
		mode = 0o711
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > 0 {
		return err
	}
	return os.Chmod(dir, mode)
}

// startPostgres starts the private Postgres. Without --postgres-port it reuses the previous port if that is free, so
// that saved URLs stay valid.
func (d *dev) startPostgres(ctx context.Context) error {
	if d.DatabaseURL != "" {
		return nil
	}
	portFile := filepath.Join(d.dataDir, "postgres.port")
	cfg := postgres.Config{Dir: filepath.Join(d.dataDir, "postgres"), Durable: true, Port: cmp.Or(d.postgresPort, readPort(portFile)), Logger: d.log}
	// Each further database takes about 20 connections here, and its service needs some too.
	cfg.Settings = map[string]string{"max_connections": strconv.Itoa(100 + 40*len(d.databases))}
	cfg.Settings[identity.ServerSetting] = cfg.Dir
	server, err := postgres.Start(ctx, cfg)
	if d.postgresPort != 0 && errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w: give another with --postgres-port", err)
	}
	if cfg.Port != 0 && errors.Is(err, syscall.EADDRINUSE) {
		d.log.Warn().Int("port", cfg.Port).Msg("the last port of Postgres is taken by another program, choosing a new one")
		cfg.Port = 0
		server, err = postgres.Start(ctx, cfg)
	}
	if err != nil {
		return err
	}
	d.onStop(server.Stop)
	d.postgres = server
	d.DatabaseURL = server.URL("postgres")
	if err := os.WriteFile(portFile, fmt.Appendln(nil, server.Port()), 0o600); err != nil {
		return fmt.Errorf("save the Postgres port: %w", err)
	}
	return nil
}

// readPort returns the port saved in the file, or 0 if there is no valid one.
func readPort(portFile string) int {
	text, err := os.ReadFile(portFile)
	if err != nil {
		return 0
	}
	port, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || port < 1 || port > 65535 {
		return 0
	}
	return port
}

// connect opens the Postgres pool and one NATS connection for each role.
func (d *dev) connect(ctx context.Context) (err error) {
	if d.pool, err = d.Settings.Pool(ctx, 16); err != nil {
		return err
	}
	d.onStop(func() error { d.pool.Close(); return nil })
	for role, nc := range map[mesh.Role]**nats.Conn{mesh.RoleRelay: &d.relayConn, mesh.RoleHandler: &d.handlerConn, mesh.RoleWebhook: &d.webhookConn, mesh.RoleAdmin: &d.adminConn} {
		if *nc, err = d.connectAs(ctx, role); err != nil {
			return err
		}
		d.onStop(func() error {
			(*nc).SetDisconnectErrHandler(nil) // the disconnect handler would log the close as a lost connection
			(*nc).Close()
			return nil
		})
	}
	return nil
}

func (d *dev) migrate(ctx context.Context) error {
	return migrate(ctx, d.pool, outbox.Schema(d.Schema))
}

func migrate(ctx context.Context, pool *pgxpool.Pool, schema outbox.Schema) error {
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	defer conn.Release()
	return schema.Migrate(ctx, conn.Conn())
}

// assemble builds the components without starting them.
func (d *dev) assemble(ctx context.Context) (err error) {
	if d.relay, d.relayMesh, err = serve.NewRelay(ctx, &d.Settings, d.pool, d.relayConn, mesh.Topology{}, outbox.RelayConfig{}, d.log); err != nil {
		return err
	}
	if d.sagaRelay, err = saga.NewRelay(saga.RelayConfig{Pool: d.pool, Schema: outbox.Schema(d.Schema), OrphanAfter: roles.OrphanAfter, Logger: d.exampleLog}); err != nil {
		return d.Explain(err)
	}
	if d.bridgeMesh, err = mesh.New(d.handlerConn, mesh.Config{Prefix: d.Prefix, Logger: d.log}); err != nil {
		return err
	}
	if d.webhooks, err = serve.NewWebhooks(&d.Settings, &d.webhookSettings, d.webhookConn, mesh.Config{Prefix: d.Prefix, Logger: d.exampleLog}); err != nil {
		return err
	}
	d.commands = roles.Commands(d.bridgeMesh, d.log)
	newExample, service := newOrdersExample, topicwatch.DevExample // no name that the user's own program may have
	if d.demo {
		newExample, service = newPlatformDemo, "shop"
	}
	if d.exampleMesh, err = mesh.New(d.handlerConn, mesh.Config{Prefix: d.Prefix, Service: service, Logger: d.exampleLog}); err != nil {
		return err
	}
	d.example, err = newExample(ctx, d)
	return err
}

// setUpAdminAndMetrics builds the admin API and the monitor, and binds their addresses. If the default admin address is
// taken, dev runs without the admin API.
func (d *dev) setUpAdminAndMetrics(ctx context.Context) (err error) {
	d.monitor = serve.NewMonitor(d.pool, d.Schema, d.log)
	if err := d.monitor.Listen(d.metricsAddress); err != nil {
		return err
	}
	if d.adminMesh, err = mesh.New(d.adminConn, mesh.Config{Prefix: d.Prefix, Logger: d.log}); err != nil {
		return err
	}
	client, err := d.webhookSettings.Client()
	if err != nil {
		return err
	}
	d.onStop(func() error { client.CloseIdleConnections(); return nil })
	notifying, err := d.AdminSettings.Notify.Config(client)
	if err != nil {
		return err
	}
	cfg := d.AdminSettings.Config()
	cfg.DB = d.pool
	cfg.Schema = outbox.Schema(d.Schema)
	cfg.Mesh = d.adminMesh
	cfg.Anonymous = true
	cfg.Notify = notifying
	cfg.Webhooks = d.webhookSettings.ClientConfig()
	cfg.Gatherer = d.monitor.Registry
	cfg.Logger = d.log
	if d.demo || d.postgres != nil { // the private database is called postgres, which says nothing on the map
		name := "shop"
		if slices.Contains(d.databases, name) {
			name = "jetmesh.example" // no database of --databases has a dot
		}
		cfg.OutboxName = cmp.Or(cfg.OutboxName, name)
	}
	d.admin, err = newAdmin(ctx, cfg)
	if err != nil {
		return d.Explain(err)
	}
	if err := d.addBranchAdmins(ctx, cfg); err != nil {
		return err
	}
	if d.Listen != "" && d.Listen != "none" {
		l, err := net.Listen("tcp", d.Listen)
		if err != nil && d.demo && !d.adminAddressGiven {
			l, err = net.Listen("tcp", "127.0.0.1:0") // the demo's operator needs the API, so use any free port
		}
		switch {
		case err == nil:
			d.adminListener = l
			d.onStop(func() error { l.Close(); return nil })
		case d.adminAddressGiven:
			return fmt.Errorf("--admin-listen: %w", err)
		default:
			d.log.Info().Err(err).Msg("the admin API has no address: give one with --admin-listen")
		}
	}
	d.monitor.AddMeshes(func() []*mesh.Mesh {
		return append([]*mesh.Mesh{d.adminMesh, d.bridgeMesh, d.exampleMesh}, d.webhooks.Meshes()...)
	})
	d.monitor.Relay.Store(d.relay)
	_, err = d.monitor.Watch(d.relayMesh, d.relay.Collector(), d.sagaRelay.Collector(), d.webhookSettings.Config.Metrics, d.admin.Collector())
	return err
}

// newAdmin gives an admin server without a backup key its database's own, which `jetmesh recover` finds there.
func newAdmin(ctx context.Context, cfg admin.Config) (_ *admin.Admin, err error) {
	if cfg.BackupKey == "" {
		if cfg.BackupKey, err = backup.OwnKey(ctx, readcommitted.DB{Pool: cfg.DB}, cfg.Schema); err != nil {
			return nil, err
		}
	}
	return admin.New(cfg)
}

// serveAdmin serves the admin API until ctx ends.
func (d *dev) serveAdmin(ctx context.Context) error {
	return serve.ServeAPI(ctx, d.adminMesh, d.admin, d.adminListener)
}
