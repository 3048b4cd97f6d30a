package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh"
)

// A subscription handles the events of a consumer. Here the event is published by hand, as a relay does; a
// service writes it with package outbox.
func Example() {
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
	if err := m.ApplyTopology(ctx, mesh.Topology{}); err != nil { // as `jetmesh topology apply` does
		log.Fatal(err)
	}
	type order struct{ Total int }
	sub := mesh.On("mail", "order.created", func(_ context.Context, d mesh.Delivery[order]) error {
		fmt.Printf("attempt %d: order %s over %d\n", d.Attempt, d.AggregateID, d.Data.Total)
		if d.Attempt == 1 {
			return mesh.RetryAfter(time.Millisecond, errors.New("the mail server is busy"))
		}
		done() // Run acks this event, then returns
		return nil
	})
	sub.Concurrency = 4
	m.Handle(sub)
	e := mesh.Event{ID: "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e", Consumer: "mail", Type: "order.created",
		AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"total":12}`)}
	if _, err := m.JetStream().PublishMsg(ctx, e.Message(m.Names.EventSubject(e.Consumer, e.Type), e.MsgID())); err != nil {
		log.Fatal(err)
	}
	if err := m.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// attempt 1: order O-1 over 12
	// attempt 2: order O-1 over 12
}
