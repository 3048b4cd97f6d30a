package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/startup"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/pg/ownpool"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
)

// Run runs a service until ctx ends. It is [New] followed by [Service.Run].
func Run(ctx context.Context, cfg Config) error {
	s, err := New(cfg)
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

// A Service runs handlers and a relay. Its methods are safe for concurrent use.
type Service struct {
	cfg     Config
	monitor *health.Monitor
	startup *startup.Signal
	atEnd   func() // the subscriptions' AtEnd functions, which must not run when only a connection ends

	started, stopping atomic.Bool
	db                atomic.Pointer[pgxpool.Pool] // set by Run, unless the service has no database
	ownDB             atomic.Pointer[pgxpool.Pool] // like db, with connections that handlers cannot take
	handlers, relay   atomic.Pointer[mesh.Mesh]    // each is nil while it has no connection
}

// New checks the settings and returns a service. It connects to nothing and starts no goroutine.
func New(cfg Config) (*Service, error) {
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	s := &Service{cfg: cfg, monitor: health.NewMonitor(cfg.DB, cfg.Schema, cfg.Logger), startup: startup.New()}
	s.cfg.Subscriptions, s.atEnd = engine.Reusable(cfg.Subscriptions)
	s.monitor.AddMeshes(func() []*mesh.Mesh {
		if m := s.handlers.Load(); m != nil {
			return []*mesh.Mesh{m}
		}
		return nil
	})
	checker := &s.monitor.Checker
	if cfg.Relay {
		checker.Roles = []string{"relay"}
	} else {
		checker.DB = nil // a service's user needs no grant to read the schema's version
	}
	others := checker.More
	checker.More = func() []string { return append(s.notReady(), others()...) }
	return s, nil
}

// Handler serves GET /metrics, /livez and /readyz without authentication, below any prefix:
//
//	mux.Handle("/internal/", s.Handler())
func (s *Service) Handler() http.Handler { return s.monitor }

// Collector returns the metrics of the handlers and the relay, for your own Prometheus registry.
func (s *Service) Collector() prometheus.Collector { return s.monitor.Collector() }

// Ready returns the reasons why /readyz answers 503, or nil. Its answer is up to a second old.
func (s *Service) Ready() error {
	if reasons := s.monitor.Checker.NotReady(); len(reasons) > 0 {
		return errors.New(strings.Join(reasons, "\n"))
	}
	return nil
}

// WaitStarted waits until the subscriptions have started; see [Handlers.WaitStarted]. It returns an error if Run
// returns first, or ctx ends. It may be called before Run.
func (s *Service) WaitStarted(ctx context.Context) error { return s.startup.Wait(ctx) }

// notReady lists the reasons that the monitor does not see. With a relay, the monitor watches the relay's connection.
func (s *Service) notReady() []string {
	switch m := s.handlers.Load(); {
	case !s.started.Load():
		return []string{"Run has not been called"}
	case s.stopping.Load():
		return []string{"the service is stopping"}
	case s.cfg.Relay && s.cfg.handles() && (m == nil || !m.Conn().IsConnected()):
		return []string{"the handlers are not connected to NATS"}
	case !s.cfg.Relay && s.db.Load() != nil:
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		own := s.ownDB.Load()
		err := health.CheckWritable(ctx, own, own, s.db.Load())
		if errors.Is(err, health.ErrReadOnly) {
			return []string{err.Error()}
		}
		if err != nil {
			return []string{"the database does not answer"}
		}
	}
	return nil
}

// Run runs the handlers and the relay until ctx ends. It then lets running handlers finish, for up to
// [mesh.Config].DrainTimeout, gives the relay up to 5 s to settle their rows, stops the relay and returns nil.
//
// Run waits for servers that are down, and continues through outages. If the handlers or the relay need an operator,
// as for a wrong setting or a schema that is not migrated, Run stops in the same order and returns the error. It may
// be called once.
func (s *Service) Run(ctx context.Context) (err error) {
	ctx, stopAdvice := advice.Receive(ctx, s.cfg.Logger)
	defer stopAdvice()
	if s.started.Swap(true) {
		return errors.New("service: Run called twice")
	}
	defer s.atEnd()
	defer func() { s.startup.Ended(err) }()
	defer s.stopping.Store(true)
	db, closeDB, err := s.cfg.openDB(true)
	if err != nil {
		return err
	}
	defer closeDB()
	if s.cfg.DatabaseURL != "" {
		defer ownpool.Declare(db)()
	}
	if db != nil {
		own, release, err := ownpool.Open(db)
		if err != nil {
			return fmt.Errorf("service: %w", err)
		}
		defer release()
		s.ownDB.Store(own)
	}
	s.db.Store(db)
	if s.cfg.Relay {
		s.monitor.Checker.SetDB(db)
	}
	if err := checkInboxes(ctx, s.cfg.Subscriptions); err != nil {
		return err
	}
	if err := s.monitor.Listen(s.cfg.Listen); err != nil {
		return fmt.Errorf("service: Config.Listen: %w", err)
	}
	if url := s.monitor.URL(); url != "" {
		s.cfg.Logger.Info().Str("url", url).Msg("serving metrics and probes")
	}
	return s.monitor.ServeDuring(ctx, s.run)
}

func (s *Service) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	relaying, stopRelay := context.WithCancel(context.WithoutCancel(ctx))
	defer stopRelay()
	var handlers, relay sync.WaitGroup
	var handlersErr, relayErr error
	if s.cfg.handles() {
		handlers.Go(func() {
			defer stop()
			handlersErr = engine.KeepConnected(ctx, connector("NATSURL", s.cfg.NATSURL, s.cfg.NATSOptions), s.runHandlers)
		})
	} else {
		s.startup.Started()
	}
	if s.cfg.Relay {
		relay.Go(func() {
			defer stop()
			relayErr = engine.KeepConnected(relaying, connector("RelayNATSURL", s.cfg.RelayNATSURL, s.cfg.RelayNATSOptions), s.runRelay)
		})
	}
	<-ctx.Done()
	s.stopping.Store(true)
	handlers.Wait()
	s.awaitSettled(relaying)
	stopRelay()
	relay.Wait()
	return errors.Join(handlersErr, relayErr)
}

// connector returns a function that connects to the URL in the named field.
func connector(field, urls string, opts []nats.Option) func() (*nats.Conn, error) {
	return func() (*nats.Conn, error) {
		nc, err := mesh.Connect(urls, opts...)
		if _, unparsed := errors.AsType[*url.Error](err); unparsed { // that error would show the password
			return nil, check.Errorf(field, "cannot be parsed: it must look like nats://user:password@host:4222")
		}
		return nc, err
	}
}

func (s *Service) newMesh(nc *nats.Conn, role mesh.Role) (*mesh.Mesh, error) {
	cfg := s.cfg.Mesh
	cfg.Role = role
	return mesh.New(nc, cfg)
}

// runHandlers runs the subscriptions and the workers on one connection.
func (s *Service) runHandlers(ctx context.Context, nc *nats.Conn) error {
	m, err := s.newMesh(nc, mesh.RoleHandler)
	if err != nil {
		return err
	}
	engine.Of(m).Bus.Database = health.ErrorsIn(s.ownDB.Load(), s.cfg.Schema)
	m.Handle(s.cfg.Subscriptions...)
	s.handlers.Store(m)
	defer s.handlers.Store(nil)
	if !s.cfg.Relay {
		done, err := s.monitor.Watch(m)
		if err != nil {
			return err
		}
		defer done()
	}
	defer s.startup.Follow(engine.Of(m).WaitStarted)()
	parts := []roles.Role{engine.Of(m).Run}
	if s.cfg.Commands {
		parts[0] = roles.Commands(m, s.cfg.Logger)
	}
	for _, work := range s.cfg.Workers {
		parts = append(parts, func(ctx context.Context) error { return work(ctx, m) })
	}
	return roles.Together(ctx, parts...)
}
