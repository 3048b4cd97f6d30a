//go:build full

package delivery

import (
	"context"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// Rows of an owner that lags wait in the table, and disturb nobody.
func TestRowsWaitForAnOwnerThatLags(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.Own(t, env, "slow")
	var s, quick fixture.Sink
	env.Handle(quick.On("quick"))
	env.Relay(outbox.RelayConfig{MaxLag: 10, BatchSize: 7})
	env.Write(fixture.Events("slow", 100)...)
	env.Write(fixture.Events("quick", 100)...)
	env.AwaitCount(outbox.StatusDispatched, 100)
	js := fixture.RelayJetStream(t, env.NC)
	if n := fixture.StreamCount(t, js, "mesh.events.slow.>"); n != 10 {
		t.Errorf("%d messages for an owner that may lag by 10", n)
	}
	if n := env.Count(outbox.StatusPending); n != 90 {
		t.Errorf("%d rows wait", n)
	}
	// As it works them off the others follow, in their order.
	var mu sync.Mutex
	var order []string
	sub := mesh.Handle(mesh.RawRoute("slow", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		mu.Lock()
		order = append(order, d.ID)
		mu.Unlock()
		return s.Handle(ctx, d)
	})
	sub.Concurrency = 1
	env.Handle(sub)
	env.AwaitCount(outbox.StatusDispatched, 200)
	written := scan[[]string](t, env, `select array_agg(id::text order by seq) from mesh.outbox where consumer = 'slow'`)
	mu.Lock()
	defer mu.Unlock()
	for i := range written {
		if i >= len(order) || order[i] != written[i] {
			t.Fatalf("event %d came out of order; handled %d, twice %v", i, len(order), s.Twice())
		}
	}
}

// tap leaves a tap's durable on a consumer.
func tap(t *testing.T, js nats.JetStreamContext, name, consumer string) {
	t.Helper()
	_, err := js.AddConsumer("MESH_EVENTS", &nats.ConsumerConfig{
		Durable: "tap_" + name, AckPolicy: nats.AckExplicitPolicy, FilterSubject: "mesh.events." + consumer + ".>",
		Metadata: map[string]string{"mesh.kind": "tap", "mesh.consumers": consumer},
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Nobody's outcome settles what is only tapped: it is done once it is published.
func TestEventsOfAConsumerWithTapsOnlyAreDispatchedOncePublished(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("audit"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusPending)
	tap(t, js, "archive", "audit")
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if row.PublishedAt == nil || row.SettledAt == nil || row.StreamSeq != 1 {
		t.Errorf("row %+v; want it published as message 1 and settled", row)
	}
	if n := fixture.StreamCount(t, js, "mesh.events.audit.>"); n != 1 {
		t.Errorf("%d messages", n)
	}
}

// An owner whose durable is away, deleted by hand or about to be made again, is waited for though taps take its events.
func TestTappedEventsWaitForTheOwnerThatHasClaimedThem(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	fixture.Own(t, env, "orders")
	if err := js.DeleteConsumer("MESH_EVENTS", "own_orders"); err != nil {
		t.Fatal(err)
	}
	tap(t, js, "archive", "orders")
	tap(t, js, "other", "audit")
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(env.Write(meshtest.Event("audit"))[0].Row.ID, outbox.StatusDispatched)
	env.AwaitStatus(id, outbox.StatusPending)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.AwaitStatus(id, outbox.StatusDispatched)
	if !s.Has(id) {
		t.Error("dispatched without its owner")
	}
}
