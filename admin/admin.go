package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/contracts"
	"jetmesh/admin/internal/flowops"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/meshmap"
	"jetmesh/admin/internal/oidclogin"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/overview"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/server"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/admin/internal/trace"
	"jetmesh/admin/internal/typedocs"
	"jetmesh/admin/internal/webhooks"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// An Admin serves the admin API. [Admin.Run] keeps its state current, and [Admin.Serve] or [Admin.Handler] handles
// requests.
type Admin struct {
	Service *Service

	cfg       Config
	log       zerolog.Logger
	server    *server.Server
	oidc      *oidclogin.Login // nil without a provider
	peers     *peers.Peers
	snapshots *snapshot.Cache
	keeper    *command.Keeper
	loops     []func(context.Context) error // the background loops that Run starts

	deps    *handler.Deps // the dependencies that all handlers share
	started sync.Once
}

// New creates an Admin. It starts no goroutines. The caller remains responsible for closing the pool and the
// connection.
func New(cfg Config) (*Admin, error) {
	proxies, errs := cfg.prepare()
	apiSpec, err := loadSpec()
	errs = append(errs, err)
	cfg.Notify.Mesh = cfg.Mesh
	cfg.Notify.Logger = cfg.Logger
	cfg.Notify.Slog = nil
	cfg.Notify.ConsoleURL = cfg.ConsoleURL
	var notifier *notify.Notifier
	if cfg.Mesh != nil {
		cfg.Notify.DB, cfg.Notify.Schema = cfg.DB, cfg.Schema
		cfg.Notify.Failures = engine.NewView(cfg.Mesh)
		cfg.Notify.Commands = command.NewView(cfg.Mesh, cfg.Logger)
		notifier, err = notify.New(cfg.Notify)
		errs = append(errs, err)
	}
	copies, err := backup.New(backup.Config{DB: readcommitted.DB{Pool: cfg.DB}, Schema: cfg.Schema, Mesh: cfg.Mesh, Key: cfg.BackupKey, Logger: cfg.Logger})
	errs = append(errs, err)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	a := &Admin{Service: newService(cfg, notifier, copies), cfg: cfg, log: cfg.Logger}
	a.keeper = a.Service.CommandView.Keeper(cfg.DB, cfg.Schema)
	a.peers = peers.New(peers.Config{
		Mesh: cfg.Mesh, Outbox: a.Service.deps().Outbox, Name: cfg.OutboxName, ConsoleURL: cfg.ConsoleURL, HiddenFields: cfg.HiddenFields, Logger: a.log,
		Timeout: cfg.OutboxTimeout,
		EndAlerts: func(ctx context.Context, source string) error {
			return notifier.ForgetOutbox(ctx, source)
		},
	})
	groups := access.NewGroups(cfg.Groups)
	if a.oidc, err = cfg.oidcLogin(groups, a.peers.Secret); err != nil {
		return nil, err
	}
	notifier.NameOutboxes(a.peers.Names)
	notifier.HideFields(func(ctx context.Context) func(source, text string) string {
		lists := a.peers.HiddenFields(ctx)
		return func(source, text string) string { return lists.Of(source).Text(text) }
	})

	a.deps = a.currentDeps()
	health := &Health{
		DB: cfg.DB, Roles: []string{"admin"}, Schema: cfg.Schema, Conn: cfg.Mesh.Conn, Mesh: func() *mesh.Mesh { return cfg.Mesh },
		Gatherer: cfg.Gatherer, More: a.notReady, Logger: a.log,
	}
	a.server, err = server.New(server.Config{
		Spec: apiSpec, Deps: a.deps, Handlers: a.newHandlers(), Hosts: cfg.Hosts, Anonymous: cfg.Anonymous,
		RequestTimeout: cfg.RequestTimeout, MaxInFlight: cfg.MaxInFlight, MaxConns: cfg.MaxConns,
		ProxyUserHeader: cfg.ProxyUserHeader, TrustedProxies: proxies, Login: cfg.login(), MountHealth: health.Mount, Logger: a.log,
		OIDC: a.oidc, Groups: groups, ProxyGroupsHeader: cfg.ProxyGroupsHeader, ProxyGroupsSeparator: cfg.ProxyGroupsSeparator,
	})
	if err != nil {
		return nil, err
	}
	a.loops = append(a.loops, a.deps.Jobs.TrackFailures(a.deps.Failures, a.deps.CommandView), a.keeper.Run, a.deps.Audit.Copy.Run)
	if cfg.Gatherer == nil {
		registry := prometheus.NewRegistry()
		registry.MustRegister(a.Collector(), engine.CollectorOf(func() []*mesh.Mesh { return nil })) // the empty mesh collector exports the program's version
		health.Gatherer = registry
	}
	return a, nil
}

// newHandlers connects the handlers to one snapshot cache, and adds their background work to a.loops.
func (a *Admin) newHandlers() server.Handlers {
	hooks := &webhooks.Handlers{Deps: a.deps}
	snapshots := snapshot.NewCache(a.deps, hooks.All, a.log)
	hooks.Snapshots = snapshots
	a.snapshots = snapshots
	h := server.Handlers{
		Ops:      &ops.Handlers{Deps: a.deps, Snapshots: snapshots},
		Bulk:     &bulk.Handlers{Deps: a.deps, Snapshots: snapshots},
		Webhooks: hooks,
		Flows:    &flowops.Handlers{Deps: a.deps, Snapshots: snapshots},
		Trace:    &trace.Handlers{Deps: a.deps, Snapshots: snapshots},
		Map:      meshmap.New(a.deps, snapshots),
		Overview: overview.New(a.deps, snapshots, a.log),

		Contracts: &contracts.Handlers{Deps: a.deps},
	}
	h.Types = &typedocs.Handlers{Deps: a.deps, Map: h.Map}
	snapshots.OnRefresh(h.Flows.Observe)
	a.Service.Notifier.AlertOn(h.Overview.Verdict)
	a.loops = append(h.Overview.Loops(), snapshots.Run)
	return h
}

func (a *Admin) currentDeps() *handler.Deps {
	d, cfg := a.Service.deps(), &a.cfg
	d.Bucket = bucket.New(cfg.Mesh)
	d.Peers = a.peers
	d.CommandKeeper = a.keeper
	d.Console = handler.ConsoleSettings{
		URL: cfg.ConsoleURL, TraceURL: cfg.TraceURL, RunbookURL: cfg.RunbookURL, HiddenFields: cfg.HiddenFields, Environment: cfg.Environment,
		LogoutURL: cfg.LogoutURL,
	}
	if a.oidc != nil {
		d.LoginProviderError = a.oidc.ProviderError
	}
	return d
}

// start picks up the fields of Service that the program has changed since New.
func (a *Admin) start() { a.started.Do(func() { *a.deps = *a.currentDeps() }) }

// Collector returns the metrics of the API and of notifications.
func (a *Admin) Collector() prometheus.Collector { return a.server.Collector() }

// notReady lists the parts of the API that are not ready yet.
func (a *Admin) notReady() (missing []string) {
	if !a.cfg.Anonymous && !a.Service.Tokens.store.Ready() {
		missing = append(missing, "tokens were not read yet")
	}
	if a.Service.Failures.Freshness().AsOf.IsZero() {
		missing = append(missing, "failure records were not read yet")
	}
	if a.Service.CommandView.Freshness().AsOf.IsZero() {
		missing = append(missing, "commands were not read yet")
	}
	if a.cfg.NotReady != nil {
		missing = append(missing, a.cfg.NotReady()...)
	}
	return missing
}

// Run watches tokens and failure records, and runs jobs, notifications and the backup, until ctx ends. It keeps running
// through outages of Postgres and NATS.
func (a *Admin) Run(ctx context.Context) error {
	a.start()
	s, hooks := a.Service, a.deps.NewHookKeeper(a.log)
	parts := slices.Concat(a.loops, a.server.Loops(), []func(context.Context) error{
		s.Tokens.Run, s.Failures.Run, s.CommandView.Run, s.Jobs.Run, s.Notifier.Run, s.Backup.Run,
		a.watchDeaths, hooks.Run, hooks.WatchQueues, a.reconcile,
	})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(parts))
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() {
			errs[i] = part(ctx)
			if errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (a *Admin) watchDeaths(ctx context.Context) error {
	return snapshot.NewDeathWatcher(a.deps, a.log).Run(ctx, a.snapshots)
}

// Serve handles requests on a listener until ctx ends, and then lets the requests in progress finish within their
// timeout. It closes the listener. It returns an error if the API is anonymous and the address is not a loopback address.
func (a *Admin) Serve(ctx context.Context, l net.Listener) error {
	a.start()
	return a.server.Serve(ctx, l)
}
