package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gofiber/fiber/v2"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"jetmesh/admin/backup"
	"jetmesh/admin/console"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine/hookqueue"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// Config of an [Admin]. Zero values mean the documented defaults.
type Config struct {
	DB     *pgxpool.Pool
	Schema outbox.Schema // default "mesh"
	Mesh   *mesh.Mesh    // on a connection of the admin role

	// Hosts are the names under which the API may be asked, beside localhost and addresses: a web page must not reach it by a
	// name of its own that leads here.
	Hosts []string
	// Anonymous lets everybody do everything. [Admin.Serve] refuses it on any but a loopback address.
	Anonymous bool

	RequestTimeout time.Duration // of a request's work; default 10s, at most 25s
	MaxInFlight    int           // concurrent requests; default 64. Further requests get 429
	MaxConns       int           // connections at once; default 256

	Notify   notify.Config        // settings of notifications; New sets their servers, views and Logger
	Webhooks webhook.ClientConfig // limits the addresses that a webhook ping may reach

	// ConsoleURL is where people reach this server, such as https://mesh.example.com: notifications lead there, and consoles of other
	// databases. TraceURL and RunbookURL are patterns of addresses that a console links to: {traceId}; {consumer} and {eventType}.
	ConsoleURL, TraceURL, RunbookURL string
	// Environment names this installation in the console's header, such as "production". At most 32 characters.
	Environment string
	// HiddenFields names the JSON fields whose values are hidden in all payloads.
	HiddenFields []string
	// ProxyUserHeader is the header that names the user for the audit log, in requests from TrustedProxies. Such requests still need a
	// token.
	ProxyUserHeader string
	TrustedProxies  []string // networks such as 10.0.0.0/8

	// CommandRetention is how long a compensation command is remembered that an operator has marked as succeeded, or skipped; default 30 days. Give
	// executors the same.
	CommandRetention time.Duration

	// BackupKey encrypts the secrets of rules and webhook endpoints in their copy in Postgres: 32 random bytes in base64. Default: none,
	// and secrets are not copied.
	BackupKey string

	Gatherer prometheus.Gatherer // of GET /metrics; default: the metrics of this API and the program's version
	Logger   zerolog.Logger
}

// An Admin serves the admin API. [Admin.Run] keeps its state current, and [Admin.Serve] handles requests.
type Admin struct {
	Service *Service

	cfg        Config
	log        zerolog.Logger
	spec       *spec
	operations map[string]handler
	service    *service
	proxies    []*net.IPNet
	repeats    repeats
	health     *Health
	metrics    *metrics

	working  chan struct{} // one slot per request in progress
	logins   *logins
	charts   *chartRecorder
	refusals *refusals // of unauthenticated callers
	maxBody  int
	bodies   *semaphore.Weighted // see bodyBudget
	hider    textHider
}

// New makes an Admin. It starts nothing, and closes neither pool nor connection.
func New(cfg Config) (*Admin, error) {
	var errs []error
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)})
	}
	if cfg.DB == nil {
		wrong("db", "is missing")
	}
	if cfg.Mesh == nil {
		wrong("mesh", "is missing")
	} else {
		cfg.Logger = logging.Or(cfg.Logger, *cfg.Mesh.Logger())
	}
	cfg.Schema = cmp.Or(cfg.Schema, outbox.DefaultSchema)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, 10*time.Second)
	cfg.MaxInFlight = cmp.Or(cfg.MaxInFlight, 64)
	cfg.MaxConns = cmp.Or(cfg.MaxConns, 256)
	if cfg.RequestTimeout < 0 || cfg.RequestTimeout > 25*time.Second {
		wrong("requestTimeout", "must be positive and at most 25s, not %s", cfg.RequestTimeout)
	}
	if cfg.MaxInFlight < 0 || cfg.MaxConns < 0 {
		wrong("maxInFlight, maxConns", "must be positive")
	}
	for _, host := range cfg.Hosts {
		if host == "" || strings.ContainsAny(host, ":/ *") {
			wrong("hosts", "%.80q must be a host's name, without a port", host)
		}
	}
	if r := cfg.CommandRetention; r != 0 && (r < time.Minute || r > 100*365*24*time.Hour) {
		wrong("commandRetention", "must be between 1m and 100 years, not %s", r)
	}
	var proxies []*net.IPNet
	for _, text := range cfg.TrustedProxies {
		_, network, err := net.ParseCIDR(text)
		if err != nil {
			wrong("trustedProxies", "%.80q must be a network such as 10.0.0.0/8", text)
			continue
		}
		proxies = append(proxies, network)
	}
	if (cfg.ProxyUserHeader == "") != (len(proxies) == 0) && len(cfg.TrustedProxies) == len(proxies) {
		wrong("proxyUserHeader, trustedProxies", "go together: give both or neither")
	}
	if u, err := url.Parse(cfg.ConsoleURL); cfg.ConsoleURL != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		wrong("consoleURL", "must look like https://mesh.example.com")
	}
	if utf8.RuneCountInString(cfg.Environment) > 32 {
		wrong("consoleEnvironment", "must have at most 32 characters")
	}
	cfg.ConsoleURL = strings.TrimSuffix(cfg.ConsoleURL, "/")
	spec, err := loadSpec()
	errs = append(errs, err)
	cfg.Notify.Mesh, cfg.Notify.Logger, cfg.Notify.ConsoleURL = cfg.Mesh, cfg.Logger, cfg.ConsoleURL
	var notifier *notify.Notifier
	if cfg.Mesh != nil {
		cfg.Notify.DB, cfg.Notify.Schema = cfg.DB, cfg.Schema
		cfg.Notify.Failures, cfg.Notify.Commands = mesh.NewView(cfg.Mesh), command.NewView(cfg.Mesh, cfg.Logger)
		notifier, err = notify.New(cfg.Notify)
		errs = append(errs, err)
	}
	copies, err := backup.New(backup.Config{DB: readcommitted.DB{Pool: cfg.DB}, Schema: cfg.Schema, Mesh: cfg.Mesh, Key: cfg.BackupKey, Logger: cfg.Logger})
	errs = append(errs, err)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	log := cfg.Logger
	a := &Admin{
		Service: &Service{
			DB: cfg.DB, Schema: cfg.Schema, Mesh: cfg.Mesh,
			Operator: outbox.Operator{DB: cfg.DB, Mesh: cfg.Mesh, Schema: cfg.Schema}, Sagas: saga.Operator{DB: cfg.DB, Schema: cfg.Schema},
			Failures: cfg.Notify.Failures, Commands: command.Commands{Mesh: cfg.Mesh, Retention: cfg.CommandRetention}, CommandView: cfg.Notify.Commands,
			Audit: NewAudit(cfg.Mesh), Tokens: NewTokens(cfg.Mesh, log), Now: time.Now, Notifier: notifier,
			Backup: copies, Endpoints: endpoints.NewRegistry(cfg.Mesh), EndpointStates: webhook.NewStates(cfg.Mesh), WebhookClient: cfg.Webhooks,
		},
		cfg: cfg, log: log, spec: spec, repeats: repeats{newBucket(cfg.Mesh)},
		working: make(chan struct{}, cfg.MaxInFlight), bodies: semaphore.NewWeighted(bodyBudget), hider: newTextHider(cfg.HiddenFields),
	}
	a.refusals = newRefusals(a.Service.Audit)
	a.proxies, a.Service.Tokens.Backup = proxies, copies
	a.service = &service{Service: a.Service, console: consoleSettings{cfg.ConsoleURL, cfg.TraceURL, cfg.RunbookURL, cfg.HiddenFields, cfg.Environment}, bucket: newBucket(cfg.Mesh)}
	a.service.lookout, a.service.rates = newLookout(a.service, log), &rates{s: a.service, log: log, minutes: map[int64]minute{}, lastSeq: map[int64]map[string]int64{}}
	a.logins, a.charts, a.service.checkup = &logins{audit: a.Service.Audit, backup: copies, log: log}, newChartRecorder(a.service, log), newCheckup(a.Service)
	a.service.lookout.note = []func(context.Context, *sight){a.service.lookout.register, a.service.rates.take, a.charts.take}
	a.operations = a.service.operations()
	for _, op := range spec.operations {
		if a.operations[op.id] == nil {
			return nil, fmt.Errorf("admin: openapi.yaml: nothing does %s", op.id)
		}
	}
	a.metrics = newMetrics(spec.operations, notifier.Collector(), exhausted{a.Service.CommandView}, &hookqueue.Collector{Mesh: a.Service.Mesh})
	// A payload in base64, and what stands around it.
	a.Service.Jobs = newJobs(cfg.Mesh, a.Service.Operator, a.Service.Commands, a.Service.Tokens, log)
	a.Service.Jobs.again = newFailedAgain(a.Service.Jobs, a.Service.Failures, a.Service.CommandView)
	maxPayload := cmp.Or(cfg.Mesh.Conn().MaxPayload(), 8<<20) // while NATS is unreachable, assume the largest recommended limit
	a.maxBody = max(maxActionBody, int(maxPayload)*4/3+256<<10)
	a.health = &Health{DB: cfg.DB, Roles: []string{"admin"}, Schema: cfg.Schema, Conn: cfg.Mesh.Conn, Mesh: func() *mesh.Mesh { return cfg.Mesh }, Gatherer: cfg.Gatherer, More: a.missing, Logger: log}
	if cfg.Gatherer == nil {
		registry := prometheus.NewRegistry()
		registry.MustRegister(a.metrics, mesh.CollectorOf(func() []*mesh.Mesh { return nil })) // the program's version
		a.health.Gatherer = registry
	}
	return a, nil
}

// Collector has the metrics of the API and of notifications.
func (a *Admin) Collector() prometheus.Collector { return a.metrics }

// missing lists the parts of the API that are not ready yet.
func (a *Admin) missing() (missing []string) {
	if !a.cfg.Anonymous && !a.Service.Tokens.ready() {
		missing = append(missing, "tokens were not read yet")
	}
	if a.Service.Failures.Freshness().AsOf.IsZero() {
		missing = append(missing, "failure records were not read yet")
	}
	if a.Service.CommandView.Freshness().AsOf.IsZero() {
		missing = append(missing, "commands were not read yet")
	}
	return missing
}

// Run watches tokens and failure records, and runs jobs, notifications and the backup, until ctx ends. It waits out outages of
// Postgres and NATS.
func (a *Admin) Run(ctx context.Context) error {
	deaths := sagaDeaths{a.Service.Sagas, a.Service.Notifier, newBucket(a.cfg.Mesh), a.Service.Jobs.own, a.log}
	taps := endpointTaps{a.service, a.log}
	parts := []func(context.Context) error{
		a.Service.Tokens.Run, a.Service.Failures.Run, a.Service.CommandView.Run, a.Service.Jobs.Run, a.Service.Jobs.again.run, a.Service.Notifier.Run, deaths.run, taps.run, taps.refillQueues, a.reconcile, a.service.lookout.run, a.service.rates.run, a.Service.Backup.Run, a.refusals.run,
		a.logins.run, a.charts.run, a.service.checkup.run,
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(parts))
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() {
			if errs[i] = part(ctx); errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// reconcileEvery bounds how long a durable's pause may differ from the operator's setting.
const reconcileEvery = 15 * time.Second

func (a *Admin) reconcile(ctx context.Context) error {
	var swept time.Time
	for range retry.NowAndEvery(ctx, reconcileEvery) {
		if time.Since(swept) > time.Hour {
			swept = time.Now()
			if err := kv.Open(a.cfg.Mesh.JetStream(), a.cfg.Mesh.Names.FloorsBucket()).ForgetDeleted(ctx, a.cfg.Mesh.Now().Add(-time.Hour)); err != nil && ctx.Err() == nil {
				a.log.Debug().Err(err).Msg("cannot purge deleted checkpoints")
			}
		}
		if err := a.cfg.Mesh.Engine(sibling.Only).ReconcilePauses(ctx); err != nil && ctx.Err() == nil {
			a.log.Debug().Err(err).Msg("look after pauses")
		}
		if err := upkeep.ForgetProcesses(ctx, a.cfg.Mesh); err != nil && ctx.Err() == nil {
			a.log.Debug().Err(err).Msg("cannot purge the records of killed processes")
		}
	}
	return nil
}

// Serve answers on a listener until ctx ends, then lets requests in progress finish within their timeout. It closes the listener. It
// returns an error when the API is anonymous and the address is not a loopback one.
func (a *Admin) Serve(ctx context.Context, l net.Listener) error {
	if a.cfg.Anonymous && !loopback(l.Addr()) {
		l.Close()
		return fmt.Errorf("admin: without tokens the server listens on a loopback address only, not on %s", l.Addr())
	}
	app := a.app()
	ended := make(chan error, 1)
	go func() { ended <- app.Listener(l) }()
	select {
	case err := <-ended:
		return fmt.Errorf("admin: listen: %w", err)
	case <-ctx.Done():
	}
	err := app.ShutdownWithTimeout(a.cfg.RequestTimeout + 5*time.Second)
	l.Close() // also if it had not begun yet
	<-ended
	if err != nil {
		return fmt.Errorf("admin: stop answering: %w", err)
	}
	return nil
}

func loopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// app is bounded in every way. Its server cuts off clients that are slow to send or to read.
func (a *Admin) app() *fiber.App {
	app := fiber.New(fiber.Config{
		Immutable: true, CaseSensitive: true, StrictRouting: true, DisableStartupMessage: true,
		ReadTimeout: 15 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute,
		BodyLimit: a.maxBody, ReadBufferSize: 16 << 10, Concurrency: a.cfg.MaxConns,
		ErrorHandler: a.answerError, JSONEncoder: encodeResponse,
	})
	app.Use([]string{"/metrics", "/livez", "/readyz", "/openapi.json"}, a.onlyKnownHosts)
	a.health.Mount(app)
	console.Mount(app, func(c *fiber.Ctx) error {
		secure(c)
		return a.onlyKnownHosts(c)
	})
	app.Use(a.serve)
	app.Get("/openapi.json", func(c *fiber.Ctx) error {
		c.Set(fiber.HeaderContentType, mediaTypeJSON)
		return c.Send(a.spec.json)
	})
	return app
}

// onlyKnownHosts checks the host name on routes that need no token.
func (a *Admin) onlyKnownHosts(c *fiber.Ctx) error {
	// Load balancers may ask without one, and browsers never do.
	if host := string(c.Context().Host()); host != "" && !a.hostAllowed(host) {
		return a.writeProblem(c, secure(c), strangeHost())
	}
	return c.Next()
}

func strangeHost() *problem {
	return problemf(403, codeCrossSite, "this server does not accept that host name: add it to --admin-hosts")
}

// hostAllowed keeps pages off that reach this server by a name of their own. Addresses cannot be made to lead elsewhere.
func (a *Admin) hostAllowed(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	return host == "localhost" || net.ParseIP(host) != nil || slices.ContainsFunc(a.cfg.Hosts, func(h string) bool { return strings.EqualFold(h, host) })
}
