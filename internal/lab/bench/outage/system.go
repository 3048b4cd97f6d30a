package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/natscluster"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type config struct {
	rate    int
	ackWait time.Duration
	log     zerolog.Logger
}

// A system is the servers, the relay and the services.
type system struct {
	config
	cluster  *natscluster.Cluster
	pool     *pgxpool.Pool
	operator *mesh.Mesh
	clients  []*nats.Conn // the relay's connection, then those of the services
	journal  journal
	kills    int
	closers  []func()
}

func start(ctx context.Context, dir string, cfg config) (_ *system, err error) {
	s := &system{config: cfg}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	pg, err := postgres.Start(ctx, postgres.Config{Dir: filepath.Join(dir, "postgres")})
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, func() { _ = pg.Stop() }) // its data is thrown away
	if s.pool, err = pgxpool.New(ctx, pg.URL("postgres")); err != nil {
		return nil, err
	}
	s.closers = append(s.closers, s.pool.Close)
	if err := s.pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return outbox.Migrate(ctx, c.Conn()) }); err != nil {
		return nil, err
	}
	if s.cluster, err = natscluster.Start(ctx, dir); err != nil {
		return nil, err
	}
	s.closers = append(s.closers, s.cluster.Close)
	if err := s.awaitCluster(ctx); err != nil {
		return nil, err
	}
	if s.operator, err = s.connect(0, "operator"); err != nil {
		return nil, err
	}
	if err := engine.Of(s.operator).Topology.ApplyTopology(ctx, mesh.Topology{Replicas: 3, MaxBytes: 256 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}); err != nil {
		return nil, err
	}
	if err := s.startClients(); err != nil {
		return nil, err
	}
	_, err = s.measure(ctx, func(*system, context.Context) (outage, error) { return outage{}, nil }) // warm up
	return s, err
}

// startClients starts the relay and the services, each on another server.
func (s *system) startClients() error {
	for i, name := range []string{"relay", "service-1", "service-2"} {
		m, err := s.connect(i, name)
		if err != nil {
			return err
		}
		run := engine.Of(m).Run
		if i == 0 {
			relay, err := outbox.NewRelay(s.pool, m, outbox.RelayConfig{Logger: s.log})
			if err != nil {
				return err
			}
			run = relay.Run
		} else {
			m.Handle(s.subscriptions()...)
		}
		ctx, stop := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			if err := run(ctx); ctx.Err() == nil {
				s.journal.fail(fmt.Errorf("%s has ended: %w", name, err))
			}
		})
		s.clients = append(s.clients, m.Conn())
		s.closers = append(s.closers, func() { stop(); running.Wait() })
	}
	return nil
}

// connect returns a mesh whose connection begins at the given server.
func (s *system) connect(server int, name string) (*mesh.Mesh, error) {
	urls := strings.Split(s.cluster.URL(), ",")
	nc, err := mesh.Connect(strings.Join(slices.Concat(urls[server:], urls[:server]), ","), nats.DontRandomize())
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, nc.Close)
	return mesh.New(nc, mesh.Config{Instance: name, Logger: s.log.With().Str("who", name).Logger()})
}

func (s *system) close() {
	for _, do := range slices.Backward(s.closers) {
		do()
	}
}

// awaitCluster waits until every server reports that it is healthy, as an operator does between two restarts.
func (s *system) awaitCluster(ctx context.Context) error {
	return await(ctx, func(ctx context.Context) error {
		if why := s.cluster.Behind(ctx); why != "" {
			return errors.New("the cluster is not healthy: " + why)
		}
		return nil
	})
}

// patience bounds every wait.
const patience = 100 * time.Second

// await calls check until it succeeds. It returns the last error if patience runs out.
func await(ctx context.Context, check func(context.Context) error) error {
	for began := time.Now(); ; {
		checking, cancel := context.WithTimeout(ctx, time.Second)
		err := check(checking)
		cancel()
		if err == nil || time.Since(began) > patience || retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}
