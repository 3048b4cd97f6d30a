// Command tapper runs the owners orders and mail, and the taps that its arguments name. Each event is a number.
//
// A tap adds a row to the table effects with its name, the number, the event's id and the attempt.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

var isHeld = flag.Bool("hold", false, "let some events fail")

var errHeld = errors.New("the event is held")

var counted = mesh.Topic[int]{Type: "counted", AggregateType: "order"}

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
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
	ignore := func(context.Context, mesh.Delivery[int]) error { return nil }
	subs := []mesh.Subscription{mesh.Handle(counted.For("orders"), ignore), mesh.Handle(counted.Subscriber("mail", mesh.FromOldest), ignore)}
	for _, name := range flag.Args() {
		source := "orders"
		switch name {
		case "ownerless":
			source = "nobody"
		case "published":
			source = "mail"
		}
		s := mesh.Tap(name, outbox.Handle(outbox.New(pool), counted.For(source), handler(name)))
		setOrder(&s, name == "ordered")
		s.MaxAttempts = 1000
		subs = append(subs, s)
	}
	return service.Run(ctx, service.Config{DB: pool, NATSURL: os.Getenv("JETMESH_NATS_URL"), Subscriptions: subs,
		Workers: []func(context.Context, *mesh.Mesh) error{func(ctx context.Context, m *mesh.Mesh) error {
			if waitStarted(ctx, m) == nil {
				fmt.Println("tapper: started")
			}
			<-ctx.Done()
			return nil
		}}})
}

func handler(tap string) func(context.Context, pgx.Tx, mesh.Delivery[int]) error {
	return func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		switch {
		case !*isHeld:
		case tap == "holes" && d.Data >= 6 && d.Data <= 8:
			return mesh.Permanent(errHeld)
		case tap == "holes" && d.Data == 9, tap == "ordered" && d.Data == 10:
			fmt.Println("tapper:", tap, "failed attempt", d.Attempt)
			return mesh.RetryAfter(time.Second, errHeld)
		}
		_, err := tx.Exec(ctx, `insert into effects (name) values ($1)`, fmt.Sprint(tap, " ", d.Data, " ", d.ID, " ", d.Attempt))
		return err
	}
}
