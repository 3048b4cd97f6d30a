package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/bench/disk"
	"jetmesh/internal/lab/delay"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func measureAll(ctx context.Context, list []scenario) (err error) {
	dir, err := disk.MakeFolder()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	data := filepath.Join(dir, "postgres")
	if err := postgres.Prepare(ctx, data); err != nil {
		return err
	}
	server, err := postgres.Start(ctx, postgres.Config{Dir: data, Durable: true, Settings: map[string]string{"shared_buffers": "1GB", "max_wal_size": "4GB"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Kill()) }() // the data is thrown away
	alone := map[[2]bool]result{}                            // several cases compare with the same run
	for i := range list {
		s := &list[i]
		if s.Fair, err = measure(ctx, *s, true, server.URL("postgres"), dir); err != nil {
			return fmt.Errorf("%s, in turn: %w", s.Name, err)
		}
		if s.sharesPool {
			without := *s
			without.hangingEvents = 0
			without.slowEvents = 0
			if s.Alone, err = measure(ctx, without, true, server.URL("postgres"), dir); err != nil {
				return fmt.Errorf("%s, alone: %w", s.Name, err)
			}
			fmt.Fprintf(os.Stderr, "flood: %s: %s s, %s s alone\n", s.Name, s.Fair, s.Alone)
			continue
		}
		if s.hanging > 0 {
			kind, without := [2]bool{s.ordered, s.transactional}, *s
			without.hangingEvents = 0
			if _, known := alone[kind]; !known {
				if alone[kind], err = measure(ctx, without, true, server.URL("postgres"), dir); err != nil {
					return fmt.Errorf("%s, alone: %w", s.Name, err)
				}
			}
			s.Alone = alone[kind]
			fmt.Fprintf(os.Stderr, "flood: %s: %s s, %.2f of the rate alone\n", s.Name, s.Fair, s.Fair.Rate/s.Alone.Rate)
			continue
		}
		if s.Plain, err = measure(ctx, *s, false, server.URL("postgres"), dir); err != nil {
			return fmt.Errorf("%s, in plain order: %w", s.Name, err)
		}
		fmt.Fprintf(os.Stderr, "flood: %s: %s s in turn, %s s in plain order\n", s.Name, s.Fair, s.Plain)
	}
	return nil
}

// measure gives one run its outboxes and its NATS server.
func measure(ctx context.Context, s scenario, fair bool, databaseURL, dir string) (_ result, err error) {
	r := &run{scenario: s, fair: fair, schemas: []outbox.Schema{"one"}}
	if s.twoOutboxes {
		r.schemas = append(r.schemas, "two")
	}
	if r.pool, err = pgxpool.New(ctx, databaseURL); err != nil {
		return result{}, err
	}
	defer r.pool.Close()
	connections, measureRun := "24", r.measure
	if s.sharesPool {
		connections = "4"
		measureRun = r.measurePool
	}
	if r.handlersPool, err = pgxpool.New(ctx, databaseURL+"&pool_max_conns="+connections); err != nil {
		return result{}, err
	}
	defer r.handlersPool.Close()
	for _, schema := range r.schemas {
		if _, err := r.pool.Exec(ctx, "drop schema if exists "+string(schema)+" cascade"); err != nil {
			return result{}, err
		}
		if err := r.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return schema.Migrate(ctx, conn.Conn()) }); err != nil {
			return result{}, err
		}
	}
	store := filepath.Join(dir, "nats")
	defer os.RemoveAll(store)
	if r.nats, err = natsd.StartSelf(ctx, "-store", store, "-port", "-1"); err != nil {
		return result{}, err
	}
	defer func() { err = errors.Join(err, r.nats.Stop()) }()
	r.natsURL = r.nats.URL()
	if s.roundTrip > 0 {
		var proxy *delay.Proxy
		if proxy, r.natsURL, err = delay.NATS(r.natsURL, s.roundTrip); err != nil {
			return result{}, err
		}
		defer proxy.Close()
	}

	ctx, stop := context.WithCancel(ctx)
	r.programs, ctx = errgroup.WithContext(ctx)
	measured, err := measureRun(ctx)
	stop()
	if ended := r.programs.Wait(); !errors.Is(ended, context.Canceled) {
		err = errors.Join(err, ended)
	}
	for _, m := range r.meshes {
		m.Conn().Close()
	}
	return measured, err
}

// The short DrainTimeout spares each run the wait for its hanging calls.
var meshConfig = mesh.Config{Logger: zerolog.New(os.Stderr).Level(zerolog.ErrorLevel), DrainTimeout: time.Second}

// connect returns a mesh with a connection of its own.
func (r *run) connect() (*mesh.Mesh, error) {
	nc, err := mesh.Connect(r.natsURL)
	if err != nil {
		return nil, err
	}
	cfg := meshConfig
	if r.sharesPool {
		cfg.Defaults.Tenant = r.header()
	}
	m, err := mesh.New(nc, cfg)
	if err != nil {
		nc.Close()
		return nil, err
	}
	r.meshes = append(r.meshes, m)
	return m, nil
}

func (r *run) startRelays(ctx context.Context) error {
	for _, schema := range r.schemas {
		m, err := r.connect()
		if err != nil {
			return err
		}
		relay, err := outbox.NewRelay(r.pool, m, outbox.RelayConfig{Schema: schema})
		if err != nil {
			return err
		}
		r.programs.Go(func() error { return relay.Run(ctx) })
	}
	return nil
}
