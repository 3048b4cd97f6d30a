//go:build unix

package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "drill worker:", err)
		os.Exit(1)
	}
}

func run() error {
	role := flag.String("role", "", "writer, handler, platform or customers")
	name := flag.String("name", "", "of this process")
	path := flag.String("journal", "", "file to append to")
	rate := flag.Float64("rate", 50, "events a second that a writer writes")
	late := flag.Bool("late", false, "the writer also writes for the consumer whose owner starts late")
	ownerFile := flag.String("owner-file", "", "the handler starts the late owner when this file exists")
	subscribers := flag.String("subscribers", "", "the handler starts a subscriber when this folder has a file with its name")
	ownLimits := flag.Bool("own-limits", false, "the service has its own MaxAttempts and Timeout, a large pool and no Tenant")
	flag.Parse()
	setup := recommended
	if *ownLimits {
		setup = explicit
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	journal, err := workload.OpenJournal(*path)
	if err != nil {
		return err
	}
	cfg, err := pgxpool.ParseConfig(os.Getenv("JETMESH_DATABASE_URL"))
	if err != nil {
		return err
	}
	cfg.MaxConns = setup.poolSize
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return err
	}
	defer pool.Close()
	log := zerolog.New(os.Stderr).With().Timestamp().Logger()
	switch *role {
	case "writer":
		w := &writer{name: *name, pool: pool, journal: journal, late: *late}
		return w.run(ctx, *rate, os.Stdin)
	case "handler":
		db := stdlib.OpenDBFromPool(pool)
		defer db.Close()
		h := &handler{name: *name, setup: setup, pool: pool, db: db, journal: journal, ownerFile: *ownerFile, subscribers: *subscribers, log: log}
		return h.run(ctx)
	case "platform", "customers":
		p := &platform{name: *name, setup: setup, pool: pool, log: log}
		return p.run(ctx, *role == "customers", *rate)
	}
	return fmt.Errorf("there is no role %q", *role)
}

func connect(log zerolog.Logger) (*nats.Conn, error) {
	return mesh.Connect(os.Getenv("JETMESH_NATS_URL"),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) { log.Info().Err(err).Msg("NATS is away") }),
		nats.ReconnectHandler(func(*nats.Conn) { log.Info().Msg("NATS is back") }))
}
