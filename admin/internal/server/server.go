package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/oidclogin"
	"jetmesh/admin/internal/redact"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/spec"
	"jetmesh/internal/console"
	"jetmesh/internal/webhooks/hookqueue"
)

const (
	readTimeout  = 15 * time.Second // the time that a client has to send a request
	writeTimeout = 30 * time.Second // the time that a client has to receive a response, or one page of an export
)

// Config holds a server's settings, with defaults applied. Package admin documents the fields that its Config has too.
type Config struct {
	Spec     *spec.Spec
	Deps     *handler.Deps
	Handlers Handlers

	Hosts           []string
	Anonymous       bool
	RequestTimeout  time.Duration
	MaxInFlight     int
	MaxConns        int
	ProxyUserHeader string
	TrustedProxies  []*net.IPNet
	Login           *Login // nil if the host has no login

	OIDC                 *oidclogin.Login // nil without a provider
	Groups               access.Groups
	ProxyGroupsHeader    string
	ProxyGroupsSeparator string

	MountHealth func(fiber.Router) // adds /metrics, /livez and /readyz
	Logger      zerolog.Logger
}

// A Server serves the API and the console over HTTP.
type Server struct {
	Cfg        Config
	deps       *handler.Deps
	log        zerolog.Logger
	Operations map[string]route // the route of each operation, by operation id
	responses  idempotency.Store
	metrics    *metrics
	logins     *audit.Logins
	Refusals   *audit.Refusals // logs the refused requests of unauthenticated callers
	hider      redact.TextHider

	inAllOutboxes map[string]route // the routes for outbox=*

	inFlight chan struct{} // one slot per request in progress
	maxBody  int
	bodies   *semaphore.Weighted // the memory budget that large request bodies share

	running atomic.Pointer[context.Context] // the context of the background work; nil until it starts
}

// New creates a Server. It returns an error if an operation in the spec has no handler.
func New(cfg Config) (*Server, error) {
	d := cfg.Deps
	s := &Server{
		Cfg: cfg, deps: d, log: cfg.Logger, Operations: cfg.Handlers.operations(), responses: idempotency.NewStore(d.Mesh),
		logins: audit.NewLogins(d.Audit, d.Backup, cfg.Logger), Refusals: audit.NewRefusals(d.Audit), hider: redact.NewTextHider(d.Console.HiddenFields),
		inFlight: make(chan struct{}, cfg.MaxInFlight), bodies: semaphore.NewWeighted(bodyBudget),
	}
	for _, op := range cfg.Spec.Operations {
		if s.Operations[op.ID] == nil {
			return nil, fmt.Errorf("admin: openapi.yaml: nothing does %s", op.ID)
		}
	}
	s.metrics = newMetrics(cfg.Spec.Operations, d.Notifier.Collector(), exhaustedCollector{d.CommandView}, &hookqueue.Collector{Mesh: d.Mesh}, cfg.Handlers.Flows, cfg.Handlers.Overview)
	maxPayload := cmp.Or(d.Mesh.Conn().MaxPayload(), 8<<20) // while NATS is unreachable, assume the largest recommended limit
	// A body has room for a payload in base64, and 256 KiB for the other fields.
	s.maxBody = max(maxActionBody, int(maxPayload)*4/3+256<<10)
	s.inAllOutboxes = cfg.Handlers.inAllOutboxes()
	d.Peers.Handle = s.peerHandler()
	d.Peers.MaxBody = s.maxBody
	return s, nil
}

// Collector returns the metrics of the API, notifications, commands and webhook queues.
func (s *Server) Collector() prometheus.Collector { return s.metrics }

// Loops returns the background work that the server depends on. Each function runs until its context ends.
func (s *Server) Loops() []func(context.Context) error {
	loops := []func(context.Context) error{s.markRunning, s.Refusals.Run, s.logins.Run, s.deps.Peers.Run}
	if s.Cfg.OIDC != nil {
		loops = append(loops, s.Cfg.OIDC.Run)
	}
	return loops
}

// Serve handles requests on a listener until ctx ends, and then lets the requests in progress finish within their
// timeout. It closes the listener. It returns an error if the API is anonymous and the address is not a loopback
// address.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	if s.Cfg.Anonymous && !isLoopback(l.Addr()) {
		l.Close()
		return fmt.Errorf("admin: without tokens the server listens on a loopback address only, not on %s", l.Addr())
	}
	app := s.App()
	ended := make(chan error, 1)
	go func() { ended <- app.Listener(l) }()
	select {
	case err := <-ended:
		return fmt.Errorf("admin: listen: %w", err)
	case <-ctx.Done():
	}
	err := app.ShutdownWithTimeout(s.Cfg.RequestTimeout + 5*time.Second)
	l.Close() // stops app.Listener even if it started after the shutdown
	<-ended
	if err != nil {
		return fmt.Errorf("admin: stop answering: %w", err)
	}
	return nil
}

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// App builds the Fiber app with all routes. It limits connections, headers and bodies, and disconnects clients that are
// slow to send or to read.
func (s *Server) App() *fiber.App {
	app := s.newApp()
	app.Use([]string{"/metrics", "/livez", "/readyz", "/openapi.json"}, s.onlyKnownHosts)
	s.Cfg.MountHealth(app)
	s.addRoutes(app, s.Cfg.Spec.JSON)
	return app
}

func (s *Server) newApp() *fiber.App {
	return fiber.New(fiber.Config{
		Immutable: true, CaseSensitive: true, StrictRouting: true, DisableStartupMessage: true,
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: time.Minute,
		BodyLimit: s.maxBody, ReadBufferSize: 16 << 10, Concurrency: s.Cfg.MaxConns,
		ErrorHandler: s.handleError, JSONEncoder: encodeResponse,
	})
}

// addRoutes adds the console, the API and its specification.
func (s *Server) addRoutes(app *fiber.App, specJSON []byte) {
	console.Mount(app, func(c *fiber.Ctx) error {
		setCommonHeaders(c)
		return s.onlyKnownHosts(c)
	})
	s.addLoginRoutes(app)
	app.Use(s.serve)
	app.Get("/openapi.json", func(c *fiber.Ctx) error {
		c.Set(fiber.HeaderContentType, render.MediaTypeJSON)
		return c.Send(specJSON)
	})
}
