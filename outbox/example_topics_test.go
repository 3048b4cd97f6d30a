package outbox_test

import (
	"context"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A shop publishes an event that has no subscriber yet. Two services subscribe later, and each gets it.
func ExampleClient_Publish() {
	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

	db, nc, stop := exampleServers() // a migrated database with a relay (jetmesh serve), a connection to NATS
	defer stop()
	ctx, end := context.WithCancel(context.Background())
	defer end()
	box := outbox.New(db)
	err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Publish(ctx, tx, orderPlaced.New("O-1", Order{Cents: 1200}))
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	heard := make(chan string, 2)
	// The effects of this handler in tx commit exactly once.
	m.Handle(outbox.Handle(box, orderPlaced.Subscriber("loyalty", mesh.FromOldest), func(_ context.Context, _ pgx.Tx, d mesh.Delivery[Order]) error {
		heard <- fmt.Sprintf("loyalty: %d points for %s", d.Data.Cents/100, d.AggregateID)
		return nil
	}))
	// This handler needs no database, and runs at least once.
	m.Handle(mesh.Handle(orderPlaced.Subscriber("search", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[Order]) error {
		heard <- "search: indexed " + d.AggregateID
		return nil
	}))
	go func() {
		fmt.Println(<-heard)
		fmt.Println(<-heard)
		end()
	}()
	if err := engine.Of(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Unordered output:
	// loyalty: 12 points for O-1
	// search: indexed O-1
}
