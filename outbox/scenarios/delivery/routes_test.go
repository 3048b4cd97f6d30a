//go:build full

package delivery

import (
	"context"
	"sync"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Rows of an owner that lags wait in the table, and disturb nobody.
//
//test:slow
func TestRowsWaitForAnOwnerThatLags(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.Own(t, env, "slow")
	var s, quick fixture.Sink
	env.Handle(quick.On("quick"))
	env.Relay(outbox.RelayConfig{MaxLag: 10, BatchSize: 7})
	env.Write(meshtest.SeparateEvents("slow", 100)...)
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

// placeTap declares a tap, and leaves no handler running.
func placeTap(t *testing.T, env *meshtest.Env, name, consumer string) {
	t.Helper()
	requireNoError(t, engine.Of(env.NewMesh()).Place(t.Context(), mesh.Tap(name, fixture.PlainHandler(consumer))))
}

func TestEventsOfAConsumerWithTapsOnlyAreSettledWithoutAMessage(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("audit"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusPending)
	placeTap(t, env, "archive", "audit")
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if !row.Unowned || row.SettledAt == nil || row.StreamSeq != 0 {
		t.Errorf("row %+v; want it settled as unowned", row)
	}
	awaitRows(t, env, "archive-on-audit", outbox.StatusDispatching, 1)
	if n := fixture.StreamCount(t, js, "mesh.events.audit.>"); n != 0 {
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
	placeTap(t, env, "archive", "orders")
	placeTap(t, env, "other", "audit")
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(env.Write(meshtest.Event("audit"))[0].Row.ID, outbox.StatusDispatched)
	awaitRows(t, env, "archive-on-orders", outbox.StatusDispatching, 1) // the tap does not wait
	env.AwaitStatus(id, outbox.StatusPending)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.AwaitStatus(id, outbox.StatusDispatched)
	if !s.Has(id) {
		t.Error("dispatched without its owner")
	}
}
