package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/bench/cputime"
	"jetmesh/internal/bench/delay"
	"jetmesh/internal/bench/disk"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Rig is a running Postgres server, with a folder for the stores of NATS.
type Rig struct {
	dir      string
	postgres *postgres.Server
}

// Use calls use with a new Rig, and removes the Rig afterwards. The program's main must call [natsd.MaybeChildMain].
func Use(ctx context.Context, use func(Rig) error) error {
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
	return errors.Join(use(Rig{dir, server}), server.Kill()) // the data is thrown away
}

// Config describes a run.
type Config struct {
	Schemas     []outbox.Schema
	Connections int           // of the handlers' pool
	RoundTrip   time.Duration // that a proxy adds on the way to NATS
	Mesh        mesh.Config
}

// A Run has migrated outboxes, and a NATS server without streams.
type Run struct {
	Config
	Pool, HandlersPool *pgxpool.Pool
	Programs           *errgroup.Group // they must end with the run's context

	servers [2]int // process ids
	natsURL string
	meshes  []*mesh.Mesh
}

// Run calls measure with a new Run. It then stops the run's programs, and reports their errors too.
func (g Rig) Run(ctx context.Context, cfg Config, measure func(context.Context, *Run) error) (err error) {
	r, url := &Run{Config: cfg}, g.postgres.URL("postgres")
	if r.Pool, err = pgxpool.New(ctx, url); err != nil {
		return err
	}
	defer r.Pool.Close()
	if r.HandlersPool, err = pgxpool.New(ctx, fmt.Sprint(url, "&pool_max_conns=", cfg.Connections)); err != nil {
		return err
	}
	defer r.HandlersPool.Close()
	if err := r.migrate(ctx); err != nil {
		return err
	}
	store := filepath.Join(g.dir, "nats")
	defer os.RemoveAll(store)
	nats, err := natsd.StartSelf(ctx, "-store", store, "-port", "-1")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, nats.Stop()) }()
	r.servers = [2]int{g.postgres.Pid(), nats.Pid()}
	r.natsURL = nats.URL()
	if cfg.RoundTrip > 0 {
		var proxy *delay.Proxy
		if proxy, r.natsURL, err = delay.NATS(r.natsURL, cfg.RoundTrip); err != nil {
			return err
		}
		defer proxy.Close()
	}

	ctx, stop := context.WithCancel(ctx)
	r.Programs, ctx = errgroup.WithContext(ctx)
	err = measure(ctx, r)
	stop()
	if ended := r.Programs.Wait(); !errors.Is(ended, context.Canceled) {
		err = errors.Join(err, ended)
	}
	for _, m := range r.meshes {
		m.Conn().Close()
	}
	return err
}

func (r *Run) migrate(ctx context.Context) error {
	for _, schema := range r.Schemas {
		if _, err := r.Pool.Exec(ctx, "drop schema if exists "+string(schema)+" cascade"); err != nil {
			return err
		}
		if err := r.Pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return schema.Migrate(ctx, conn.Conn()) }); err != nil {
			return err
		}
	}
	return nil
}

// Connect returns a mesh with a connection of its own.
func (r *Run) Connect() (*mesh.Mesh, error) {
	nc, err := mesh.Connect(r.natsURL)
	if err != nil {
		return nil, err
	}
	m, err := mesh.New(nc, r.Mesh)
	if err != nil {
		nc.Close()
		return nil, err
	}
	r.meshes = append(r.meshes, m)
	return m, nil
}

// StartRelays starts a relay for each outbox.
func (r *Run) StartRelays(ctx context.Context) error {
	for _, schema := range r.Schemas {
		m, err := r.Connect()
		if err != nil {
			return err
		}
		relay, err := outbox.NewRelay(r.Pool, m, outbox.RelayConfig{Schema: schema})
		if err != nil {
			return err
		}
		r.Programs.Go(func() error { return relay.Run(ctx) })
	}
	return nil
}

// CPU returns the CPU time that Postgres, NATS and this program have used so far.
func (r *Run) CPU() (time.Duration, error) {
	total := cputime.Own()
	for _, pid := range r.servers {
		used, err := cputime.Of(pid)
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}
