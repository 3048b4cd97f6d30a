package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/bench/disk"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/bench/peers/orders"
)

// run holds the settings and servers that all measurements of one run share.
type run struct {
	settings
	payload  []byte
	postgres int // its process id
	pool     *pgxpool.Pool
	nats     string // URL of the NATS server
	js       jetstream.JetStream
}

// measureOnce runs every measurement once. It stops its servers before it returns, even if ctx ends early.
func measureOnce(ctx context.Context, s settings) (_ result, err error) {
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
		pool.Close() // after Stop, because Close waits for connections that are in use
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
	payload := orders.JSON(orders.OfSize(s.payloadSize)[0])
	r := &run{settings: s, payload: payload, postgres: database.Pid(), pool: pool, nats: broker.URL(), js: js}
	return r.measureAll(ctx)
}

// measureAll measures the raw loops and each peer, one after the other.
func (r *run) measureAll(ctx context.Context) (result, error) {
	var all result
	for _, loop := range []struct {
		name string
		run  func(context.Context, *result) error
	}{{"raw", r.raw}, {"jetmesh", r.jetmesh}, {"topic", r.topic}, {"watermill", r.watermill}, {"river", r.river}, {"listen", r.listen}} {
		if loop.name != "raw" && !slices.Contains(r.only, loop.name) {
			continue
		}
		for _, statement := range []string{"vacuum (analyze)", "checkpoint"} { // so that a peer does not pay for the previous peer's writes
			if _, err := r.pool.Exec(ctx, statement); err != nil {
				return result{}, fmt.Errorf("%s: %w", statement, err)
			}
		}
		if err := r.withTimeout(ctx, func(ctx context.Context) error { return loop.run(ctx, &all) }); err != nil {
			return result{}, fmt.Errorf("%s: %w", loop.name, err)
		}
	}
	all.finish()
	return all, nil
}

// withTimeout aborts a measurement that stalls. The limit is many times what the slowest peer takes on two cores.
func (r *run) withTimeout(ctx context.Context, loop func(context.Context) error) error {
	limit := 2*time.Minute + time.Duration(r.events*r.subscribers)*2*time.Millisecond
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done within %s", limit))
	defer cancel()
	err := loop(ctx)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return cause // the root cause, not the cancellation
	}
	return err
}
