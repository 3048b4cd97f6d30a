package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/exampletest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

// The subscriber mail handles the topic order.placed. Its first attempt fails, so the event is retried.
// The example of package outbox shows the publisher's side.
func Example() {
	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

	ctx, done := context.WithCancel(context.Background())
	defer done()
	mail := mesh.Handle(orderPlaced.Subscriber("mail", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[Order]) error {
		fmt.Printf("attempt %d: receipt for %s over %d\n", d.Attempt, d.AggregateID, d.Data.Cents)
		if d.Attempt == 1 {
			return mesh.RetryAfter(time.Millisecond, errors.New("the mail server is busy"))
		}
		done() // Run finishes this event, then returns
		return nil
	})

	// A service passes mail to service.Run instead of the following lines.
	m, stop := exampletest.Mesh()
	defer stop()
	m.Handle(mail)
	relayOrder(m, `{"cents": 1200}`)
	if err := service.HandlersOf(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// attempt 1: receipt for O-1 over 1200
	// attempt 2: receipt for O-1 over 1200
}

// A program can run its handlers without package service, on a connection of its own.
func ExampleNew() {
	url, stop := natstest.ForExample() // a service: os.Getenv("JETMESH_NATS_URL")
	defer stop()
	nc, err := mesh.Connect(url)
	if err != nil {
		log.Fatal(err)
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, done := context.WithCancel(context.Background())
	defer done()
	if err := engine.Of(m).Topology.ApplyTopology(ctx, mesh.Topology{}); err != nil { // as `jetmesh topology apply` does
		log.Fatal(err)
	}

	type Order struct{ Cents int }
	receipts := mesh.Route[Order]{Consumer: "mail", Type: "order.placed"}
	m.Handle(mesh.Handle(receipts, func(_ context.Context, d mesh.Delivery[Order]) error {
		fmt.Println("receipt for", d.AggregateID, "over", d.Data.Cents)
		done()
		return nil
	}))
	relayOrder(m, `{"cents": 1200}`)
	if err := service.HandlersOf(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: receipt for O-1 over 1200
}
