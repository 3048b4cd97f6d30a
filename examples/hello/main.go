// Command hello publishes one event, handles it and ends. Run it beside `jetmesh dev`.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

type Person struct{ Name string }

var PersonMet = mesh.Topic[Person]{Type: "person.met", AggregateType: "person"}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	databaseURL, natsURL := os.Getenv("JETMESH_DATABASE_URL"), os.Getenv("JETMESH_NATS_URL")
	if databaseURL == "" || natsURL == "" {
		return errors.New("set JETMESH_DATABASE_URL and JETMESH_NATS_URL, as `jetmesh dev` prints them")
	}
	db, err := pgxpool.New(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer db.Close()

	// The event is published if, and only if, the transaction commits. Your own writes go into tx too.
	box := outbox.New(db)
	if err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Publish(ctx, tx, PersonMet.New("42", Person{Name: "world"}))
		return err
	}); err != nil {
		return err
	}

	// A handler's writes in tx commit once for each event. If it returns an error, it is retried.
	route := PersonMet.Subscriber("hello", mesh.FromOldest)
	hello := outbox.Handle(box, route, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Person]) error {
		fmt.Println("hello,", d.Data.Name)
		stop() // Run finishes this event, then returns
		return nil
	})
	return service.Run(ctx, service.Config{DB: db, NATSURL: natsURL, Subscriptions: []mesh.Subscription{hello}})
}
