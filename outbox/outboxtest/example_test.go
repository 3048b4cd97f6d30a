package outboxtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

// t stands for a test's argument in the examples, which have none.
var t *testing.T

// An event is exhausted while the mail server is down, and handled after a replay. The package's TestMain calls [Main].
func ExampleNew() {
	env := outboxtest.New(t, outboxtest.Config{})
	up := make(chan struct{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "order.placed"), func(context.Context, mesh.Delivery[[]byte]) error {
		select {
		case <-up:
			return nil
		default:
			return errors.New("connection refused")
		}
	}))
	id := env.Write(mesh.Event{Consumer: "mail", Type: "order.placed", Payload: []byte(`{}`)})
	env.Settle()
	env.RequireExhausted(id, "connection refused")

	close(up)
	env.Replay(id)
	env.Settle()
	env.RequireHandled(id)
}

// A subscriber is tested with an event that another service would publish.
func ExamplePublish() {
	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(mesh.Handle(orderPlaced.Subscriber("search", mesh.FromOldest), func(context.Context, mesh.Delivery[Order]) error {
		return nil
	}))
	id := outboxtest.Publish(env, orderPlaced, "O-1", Order{Cents: 1200})
	env.Settle()
	env.RequireHandled(env.Copy(id, "search"))
}

// Tomorrow's reminder is handled without waiting a day.
func ExampleEnv_Advance() {
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "cart.abandoned"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	id := env.Write(mesh.Event{Consumer: "mail", Type: "cart.abandoned", Payload: []byte(`{}`), NotBefore: time.Now().Add(24 * time.Hour)})
	env.Advance(25 * time.Hour)
	env.Settle()
	env.RequireHandled(id)
}
