package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/bench/disk"
)

// payload is a JSON document of 300 bytes.
var payload = []byte(`"` + strings.Repeat("a", 298) + `"`)

// run is what all loops of one run share.
type run struct {
	events int // of a backlog
	rate   int // events per second, while latency is measured
	pool   *pgxpool.Pool
	nats   string // URL
	js     jetstream.JetStream
}

// measureOnce takes all figures once. The servers it starts are gone when it returns, also when ctx ends early.
func measureOnce(ctx context.Context, events, rate int) (_ result, err error) {
	dir, err := disk.MakeFolder()
	if err != nil {
		return result{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	database, err := postgres.Start(ctx, postgres.Config{
		Dir: filepath.Join(dir, "postgres"), Durable: true,
		Settings: map[string]string{"statement_timeout": "2min"}, // Watermill makes its tables without a context
	})
	if err != nil {
		return result{}, err
	}
	pool, err := pgxpool.New(ctx, database.URL("postgres")+"&pool_max_conns=50")
	if err != nil {
		return result{}, errors.Join(fmt.Errorf("connect to Postgres: %w", err), database.Stop())
	}
	defer func() {
		err = errors.Join(err, database.Stop())
		pool.Close() // last: it waits for connections that are in use, and those are cut off now
	}()

	broker, err := natsd.Start(natsd.Config{StoreDir: filepath.Join(dir, "nats"), Port: -1})
	if err != nil {
		return result{}, err
	}
	defer func() { err = errors.Join(err, broker.Stop()) }()
	nc, err := nats.Connect(broker.URL())
	if err != nil {
		return result{}, fmt.Errorf("connect to NATS: %w", err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return result{}, fmt.Errorf("open JetStream: %w", err)
	}
	return (&run{events: events, rate: rate, pool: pool, nats: broker.URL(), js: js}).loops(ctx)
}

// loops takes the figures of one loop after the other.
func (r *run) loops(ctx context.Context) (result, error) {
	var all result
	for _, loop := range []struct {
		name string
		run  func(context.Context, *result) error
	}{{"raw JetStream", r.raw}, {"jetmesh", r.jetmesh}, {"Watermill", r.watermill}, {"River", r.river}, {"LISTEN/NOTIFY", r.listen}} {
		for _, statement := range []string{"vacuum (analyze)", "checkpoint"} { // no peer pays for the one before
			if _, err := r.pool.Exec(ctx, statement); err != nil {
				return result{}, fmt.Errorf("%s: %w", statement, err)
			}
		}
		if err := r.within(ctx, func(ctx context.Context) error { return loop.run(ctx, &all) }); err != nil {
			return result{}, fmt.Errorf("%s: %w", loop.name, err)
		}
	}
	all.finish()
	return all, nil
}

// within ends a loop that stalls. It allows for many times what the slowest takes on a machine of two cores.
func (r *run) within(ctx context.Context, loop func(context.Context) error) error {
	limit := 2*time.Minute + time.Duration(r.events)*2*time.Millisecond
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done within %s", limit))
	defer cancel()
	err := loop(ctx)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return cause // the root cause, not the cancellation
	}
	return err
}
