// Command service writes events and handles them, until SIGTERM.
//
// It records events in table handled, whose key makes it fail when an event has its effect twice.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "service:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, os.Getenv("JETMESH_DATABASE_URL"))
	if err != nil {
		return err
	}
	defer pool.Close()
	nc, err := mesh.Connect(os.Getenv("JETMESH_NATS_URL"))
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		return err
	}
	release := os.Getenv("RELEASE")
	for consumer := range strings.SplitSeq(cmp.Or(os.Getenv("CONSUMERS"), "orders"), ",") {
		s := outbox.Handle(outbox.New(pool), mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
			_, err := tx.Exec(ctx, `insert into handled (id, written_by, handled_by) values ($1, $2, $3)`, d.ID, string(d.Data), release)
			return err
		})
		m.Handle(s)
	}
	running, end := context.WithCancel(ctx)
	wrote := make(chan error, 1)
	go func() { defer end(); wrote <- write(running, pool, release) }()
	err = service.HandlersOf(m).Run(running)
	end()
	return errors.Join(err, <-wrote)
}

// write commits an event every 5 ms, or none if QUIET is set.
func write(ctx context.Context, pool *pgxpool.Pool, release string) error {
	if os.Getenv("QUIET") != "" {
		<-ctx.Done()
		return nil
	}
	for tick := time.NewTicker(5 * time.Millisecond); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		err := pgx.BeginFunc(context.WithoutCancel(ctx), pool, func(tx pgx.Tx) error {
			_, err := outbox.New(pool).Write(context.WithoutCancel(ctx), tx, mesh.Event{Consumer: "orders", Type: "order.created", AggregateType: "order", AggregateID: "1",
				Payload: []byte(`"` + release + `"`)})
			return err
		})
		if err != nil {
			return err
		}
	}
}
