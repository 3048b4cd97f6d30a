package embedded

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/startup"
	"jetmesh/internal/identity"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/outbox/service"
)

// Run runs the mesh until ctx ends. It is [New] followed by [Server.Run].
func Run(ctx context.Context, cfg Config) error {
	s, err := New(cfg)
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

// A Server is one instance of a service with an embedded mesh. Its methods are safe for concurrent use.
type Server struct {
	cfg      Config
	times    leaseTimes
	patience time.Duration // how long a conflict lasts before it is reported
	monitor  *health.Monitor
	startup  *startup.Signal
	atEnd    func() // the subscriptions' AtEnd functions, which must not run when only the lease ends
	started  atomic.Bool
	state    atomic.Pointer[state]
}

// A state is what a server is doing, as readiness reports it.
type state struct {
	text    string
	ready   bool             // applies while service is nil
	service *service.Service // nil unless the instance is active
}

// New checks the settings and returns a server. It connects to nothing and starts no goroutine.
func New(cfg Config) (*Server, error) {
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, times: defaultTimes, patience: time.Minute, monitor: health.NewEmptyMonitor(cfg.Logger), startup: startup.New()}
	s.cfg.Subscriptions, s.atEnd = engine.Reusable(cfg.Subscriptions)
	s.state.Store(&state{text: "Run has not been called"})
	s.monitor.Checker.Note = func() string { return s.state.Load().text }
	s.monitor.Checker.More = func() []string {
		now := s.state.Load()
		if now.service != nil {
			if err := now.service.Ready(); err != nil {
				return []string{err.Error()}
			}
		} else if !now.ready {
			return []string{now.text}
		}
		return nil
	}
	return s, nil
}

// Handler serves GET /metrics, /livez and /readyz without authentication, below any prefix. An instance that waits for
// another is ready, and /readyz says what it waits for: a rolling deploy stops the old instance only after the new one
// is ready.
func (s *Server) Handler() http.Handler { return s.monitor }

// Collector returns the metrics of the handlers, the relay and the console, for your own Prometheus registry. A
// waiting instance has none.
func (s *Server) Collector() prometheus.Collector { return s.monitor.Collector() }

// Ready returns the reasons why /readyz answers 503, or nil. Its answer is up to two seconds old.
func (s *Server) Ready() error {
	if reasons := s.monitor.Checker.NotReady(); len(reasons) > 0 {
		return errors.New(strings.Join(reasons, "\n"))
	}
	return nil
}

// WaitStarted waits until this instance is active and its subscriptions have started; see [service.Handlers.WaitStarted]. It
// returns an error if Run returns first, or ctx ends.
func (s *Server) WaitStarted(ctx context.Context) error { return s.startup.Wait(ctx) }

// Run migrates the outbox, waits until no other instance is active, and runs NATS, the relay, the handlers and the
// console until ctx ends. It then stops as [service.Service.Run] does, stops NATS, and returns nil. It continues
// through outages of Postgres. If the database is an unadopted copy, or a subscription does not fit its durable, Run
// logs the error, is not ready, and keeps NATS up until an operator has acted. It may be called once.
func (s *Server) Run(ctx context.Context) (err error) {
	ctx, stopAdvice := advice.Receive(ctx, s.cfg.Logger)
	defer stopAdvice()
	if s.started.Swap(true) {
		return errors.New("embedded: Run called twice")
	}
	defer s.atEnd()
	defer func() { s.startup.Ended(err) }()
	defer s.state.Store(&state{text: "the service has stopped"})
	if err := s.monitor.Listen(s.cfg.Listen); err != nil {
		return fmt.Errorf("embedded: Config.Listen: %w", err)
	}
	err = s.monitor.ServeDuring(ctx, s.run)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil // interrupted while starting or waiting
	}
	return err
}

func (s *Server) run(ctx context.Context) error {
	if err := s.checkPrefix(); err != nil {
		return err
	}
	s.state.Store(&state{text: "migrating the outbox"})
	if err := s.Migrate(ctx); err != nil {
		return err
	}
	own, err := s.identifyOutbox(ctx)
	if err != nil {
		return err
	}
	defer s.watchOtherService(ctx)()
	dir, err := openFolder(ctx, s.cfg.Dir, own, func() { s.waitFor("the process that uses the folder " + s.cfg.Dir) })
	if err != nil {
		return err
	}
	defer dir.close()
	l, err := newLease(s.cfg.DB, s.cfg.Schema, dir, s.times)
	if err != nil {
		return err
	}
	defer l.close()
	for {
		if err := s.awaitLease(ctx, l); err != nil {
			return err
		}
		s.state.Store(&state{text: "starting NATS"})
		lost, err := l.hold(ctx, func(held context.Context) error { return s.serve(ctx, held, dir, l) }, func(cause error) {
			s.state.Store(&state{text: "stopping NATS: the lease in Postgres was not renewed"})
			s.cfg.Logger.Error().Err(cause).Msg("cannot renew the lease of the embedded NATS; stopping it, so that no two run")
		})
		if !lost {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// identifyOutbox tells the database and the schema from any other, whatever the address of Postgres.
func (s *Server) identifyOutbox(ctx context.Context) (outboxID, error) {
	db := readcommitted.DB{Pool: s.cfg.DB}
	for range retry.NowAndEvery(ctx, time.Second) {
		home, err := identity.Home(ctx, db, s.cfg.Schema)
		var stored identity.Outbox
		if err == nil {
			stored, err = identity.Read(ctx, db, s.cfg.Schema)
		}
		switch {
		case err == nil:
			return outboxID{location: home + "/" + string(s.cfg.Schema), source: stored.Sources().Source}, nil
		case needsOperator(err):
			return outboxID{}, fmt.Errorf("embedded: identify the database: %w", err)
		case ctx.Err() == nil:
			s.waitForPostgres(err)
		}
	}
	return outboxID{}, ctx.Err()
}

// polls is how often an instance must have reached Postgres before it takes an expired lease. After an outage, that
// lets the former holder come first, whose folder has the failure records.
const polls = 6

// awaitLease returns once this instance has the lease.
func (s *Server) awaitLease(ctx context.Context, l *lease) error {
	reached := 0
	for range retry.NowAndEvery(ctx, 500*time.Millisecond) {
		holder, err := l.take(ctx, reached >= polls)
		switch {
		case err == nil && holder == "":
			return nil
		case err == nil:
			reached++
			s.waitFor("the instance at " + holder)
		case needsOperator(err):
			return fmt.Errorf("embedded: take the lease as the owner of schema %s: %w", s.cfg.Schema, err)
		case ctx.Err() == nil:
			reached = 0
			s.waitForPostgres(err)
		}
	}
	return ctx.Err()
}

func (s *Server) waitFor(other string) {
	now := &state{text: "waiting until " + other + " has stopped", ready: true}
	if s.state.Swap(now).text != now.text {
		s.cfg.Logger.Info().Str("active", other).Msg("waiting until the active instance has stopped")
	}
}

func (s *Server) waitForPostgres(err error) {
	now := &state{text: "waiting until the database answers"}
	if s.state.Swap(now).text != now.text {
		s.cfg.Logger.Warn().Err(err).Msg("the embedded NATS waits until Postgres answers")
	}
}
