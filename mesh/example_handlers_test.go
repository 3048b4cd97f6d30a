package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/exampletest"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

// A subscriber without a database. The example of outbox.Client.Publish shows the publisher's side.
func ExampleHandle() {
	m, stop := exampletest.Mesh()
	defer stop()
	ctx, done := context.WithCancel(context.Background())
	defer done()

	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}
	m.Handle(mesh.Handle(orderPlaced.Subscriber("mail", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[Order]) error {
		fmt.Println("receipt for", d.AggregateID, "over", d.Data.Cents)
		done()
		return nil
	}))
	relayOrder(m, `{"cents": 1200}`) // the subscriber's copy
	if err := service.HandlersOf(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: receipt for O-1 over 1200
}

// A tap listens to a consumer's events without owning them.
func ExampleTap() {
	m, stop := exampletest.Mesh()
	defer stop()

	// The relay gives the tap a copy of each event that is written for the subscriber mail.
	tap := mesh.Tap("analytics", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		fmt.Println("analytics saw", d.Type)
		return nil
	}))
	if err := service.HandlersOf(m).Place(context.Background(), tap); err != nil { // a service calls Handle and Run instead
		log.Fatal(err)
	}
	s, err := engine.Of(m).Registry.Subscription(context.Background(), "analytics")
	fmt.Println(s.Consumers, err)
	// Output: [analytics-on-mail] <nil>
}

// A permanent error exhausts the event at the first attempt. NATS keeps a copy of the event as a dead letter.
func ExamplePermanent() {
	m, stop := exampletest.Mesh()
	defer stop()
	ctx, done := context.WithCancel(context.Background())
	defer done()

	m.Handle(mesh.Handle(mesh.RawRoute("mail", "order.placed"), func(context.Context, mesh.Delivery[[]byte]) error {
		done()
		return mesh.Permanent(errors.New("the order has no address"))
	}))
	relayOrder(m, `{}`)
	if err := service.HandlersOf(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(engine.Of(m).DeadLetters.DeadLetterDepths(context.Background()))
	// Output: map[mail:1] <nil>
}

// The handler chooses the time of the next attempt, as from a Retry-After header.
func ExampleRetryAfter() {
	m, stop := exampletest.Mesh()
	defer stop()
	ctx, done := context.WithCancel(context.Background())
	defer done()

	m.Handle(mesh.Handle(mesh.RawRoute("mail", "order.placed"), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 1 {
			return mesh.RetryAfter(10*time.Millisecond, errors.New("429 Too Many Requests"))
		}
		fmt.Println("sent at attempt", d.Attempt)
		done()
		return nil
	}))
	relayOrder(m, `{}`)
	if err := service.HandlersOf(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: sent at attempt 2
}

func ExampleKeyf() {
	fmt.Println(mesh.Keyf("order-shipped:%s:v%d", "O-1", 3))
	fmt.Println(mesh.ValidateKey(mesh.Keyf("signed-up:%s", "any text, with spaces")))
	// Output:
	// order-shipped:O-1:v3
	// <nil>
}

// One declaration makes the event for all subscribers, or for one consumer.
func ExampleTopic() {
	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

	published := orderPlaced.New("O-1", Order{Cents: 1200}) // for the outbox client's Publish
	fmt.Println(published.Type, string(published.Payload))
	written := orderPlaced.For("billing").New("O-1", Order{Cents: 1200}) // for its Write
	fmt.Println(written.Consumer)
	// Output:
	// order.placed {"Cents":1200}
	// billing
}

// relayOrder sends an event to the consumer mail, as a relay does.
func relayOrder(m *mesh.Mesh, payload string) {
	e := mesh.Event{ID: uuid.NewString(), Consumer: "mail", Type: "order.placed", AggregateType: "order", AggregateID: "O-1", Payload: []byte(payload)}
	if _, err := m.JetStream().PublishMsg(context.Background(), e.Message(m.Names.EventSubject(e.Consumer, e.Type), e.MsgID())); err != nil {
		log.Fatal(err)
	}
}
