package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/bench/cputime"
	"jetmesh/internal/bench/disk"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/postgres"
)

// servers holds one contender's servers and pools.
type servers struct {
	dir      string
	postgres *postgres.Server
	nats     *natsd.Child // nil unless a relay runs
	clients  []*nats.Conn

	// The library has its own pool, so that its fetching and purging never wait for a handler's connection.
	writers, handlers, library *pgxpool.Pool

	report func(numbers []int) // tells the load of committed effects

	stops []func() error
}

// start starts Postgres. The caller calls stop, also after an error.
func (on *servers) start(ctx context.Context, s settings, e entry) (err error) {
	if on.dir, err = disk.MakeFolder(); err != nil {
		return err
	}
	on.atStop(func() error { return os.RemoveAll(on.dir) })
	server := map[string]string{
		"shared_buffers": "2GB", "max_wal_size": "4GB", "max_connections": strconv.Itoa(s.writers + s.handlers + 30),
	}
	if e.library == "river" {
		server["plan_cache_mode"] = s.river.plans
	}
	if e.lz4 {
		server["default_toast_compression"] = "lz4"
	}
	if s.statements {
		server["shared_preload_libraries"] = "pg_stat_statements"
		server["pg_stat_statements.track_planning"] = "on"
	}
	data := filepath.Join(on.dir, "postgres")
	if err := postgres.Prepare(ctx, data); err != nil {
		return err
	}
	on.postgres, err = postgres.Start(ctx, postgres.Config{Dir: data, Durable: true, Settings: server})
	if err != nil {
		return err
	}
	on.atStop(on.postgres.Kill) // the data is thrown away, so skip the last checkpoint
	if on.writers, err = on.connect(ctx, s.writers, nil); err != nil {
		return err
	}
	if on.handlers, err = on.connect(ctx, s.handlers, commitTracer{on.report}); err != nil {
		return err
	}
	if on.library, err = on.connect(ctx, 10, nil); err != nil {
		return err
	}
	_, err = on.library.Exec(ctx, createShop)
	return err
}

func (on *servers) connect(ctx context.Context, size int, tracer pgx.QueryTracer) (*pgxpool.Pool, error) {
	cfg, err := pgxpool.ParseConfig(on.postgres.URL("postgres"))
	if err != nil {
		return nil, err
	}
	cfg.MaxConns = int32(size)
	cfg.ConnConfig.Tracer = tracer
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	on.atStop(func() error { pool.Close(); return nil })
	return pool, nil
}

func (on *servers) startNATS(ctx context.Context) (err error) {
	if on.nats, err = natsd.StartSelf(ctx, "-store", filepath.Join(on.dir, "nats"), "-port", "-1"); err == nil {
		on.atStop(on.nats.Stop)
	}
	return err
}

func (on *servers) atStop(stop func() error) { on.stops = append(on.stops, stop) }

func (on *servers) stop() (err error) {
	for _, stop := range slices.Backward(on.stops) {
		err = errors.Join(err, stop())
	}
	return err
}

// usage is what has been used since the servers started.
type usage struct {
	postgres, nats, program time.Duration // CPU time
	wal                     int64         // bytes
	commits                 int64         // of transactions that wrote
	messages                int64         // to and from NATS
}

func (on *servers) usage(ctx context.Context) (u usage, err error) {
	u.program = cputime.Own()
	if u.postgres, err = cputime.Of(on.postgres.Pid()); err != nil {
		return u, err
	}
	if on.nats != nil {
		if u.nats, err = cputime.Of(on.nats.Pid()); err != nil {
			return u, err
		}
	}
	for _, nc := range on.clients {
		stats := nc.Stats()
		u.messages += int64(stats.InMsgs + stats.OutMsgs)
	}
	const used = `select (pg_current_wal_insert_lsn() - '0/0')::bigint, pg_snapshot_xmax(pg_current_snapshot())::text::bigint`
	err = on.library.QueryRow(ctx, used).Scan(&u.wal, &u.commits)
	return u, err
}
