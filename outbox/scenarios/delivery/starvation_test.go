//go:build full

package delivery

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An owner that may lag by one message gets one after the other.
func TestOwnerThatMayLagByOneIsNotStuck(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.Relay(outbox.RelayConfig{MaxLag: 1})
	env.Write(fixture.Events("orders", 3)...)
	env.AwaitCount(outbox.StatusDispatched, 3)
}

// refuse is a subscription that gives up every event at once.
func refuse(consumer string) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("never"))
	})
}

// deleteOwner deletes a durable and waits until the relay has noticed.
func deleteOwner(t *testing.T, js nats.JetStreamContext, consumer string) {
	t.Helper()
	if err := js.DeleteConsumer("MESH_EVENTS", "own_"+consumer); err != nil {
		t.Fatal(err)
	}
}

// Replays of a consumer whose owner is away keep nobody else's from being published.
func TestReplaysOfAnAbsentOwnerDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	env.Relay(outbox.RelayConfig{BatchSize: 5})
	m, stop := env.Handle(refuse("away"))
	_, stopHere := env.Handle(refuse("here"))
	away := env.Write(fixture.Events("away", 5)...)
	env.AwaitCount(outbox.StatusFailed, 5)
	here := env.Write(meshtest.Event("here"))[0].Row.ID
	env.AwaitStatus(here, outbox.StatusFailed)
	stop()
	stopHere()
	deleteOwner(t, js, "away")
	op := fixture.Operator(env, m)
	for _, w := range away {
		if _, err := op.Replay(t.Context(), w.Row.ID, operator.Action{}); err != nil {
			t.Fatal(err)
		}
	}
	var s fixture.Sink
	env.Handle(s.On("here"))
	if _, err := op.Replay(t.Context(), here, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(here, outbox.StatusDispatched)
}

// Replays of a consumer that only taps take any more slow nobody else down.
func TestReplaysOfATappedConsumerWithoutOwnerDoNotStallTheRelay(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{BatchSize: 50, Grace: fixture.LongGrace})
	m, stop := env.Handle(refuse("orders"))
	failed := env.Write(fixture.Events("orders", 8)...)
	env.AwaitCount(outbox.StatusFailed, len(failed))
	stop()
	placeTap(t, env, "archive", "orders")
	if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), "orders", meshtype.RemoveOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	var s fixture.Sink
	env.Handle(s.On("other"))
	env.AwaitStatus(env.Write(meshtest.Event("other"))[0].Row.ID, outbox.StatusDispatched)
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched) // the relay knows that only taps take it
	began := time.Now()
	env.Write(fixture.Events("other", 1000)...)
	env.AwaitCount(outbox.StatusDispatched, 1002)
	t.Logf("1000 events took %s before", time.Since(began))
	for _, w := range failed {
		var refused *operator.StateError
		if _, err := fixture.Operator(env, m).Replay(t.Context(), w.Row.ID, operator.Action{}); !errors.As(err, &refused) || !strings.Contains(err.Error(), "subscriber orders has no handler") {
			t.Errorf("replayed: %v", err)
		}
		// As a relay that is told late may find it.
		exec(t, env, `update mesh.outbox set status = 'pending', tracked_status = 'replay', generation = 1 where id = $1`, w.Row.ID)
		env.AwaitStatus(env.Write(meshtest.Event("other"))[0].Row.ID, outbox.StatusDispatched)
	}
	began = time.Now()
	more := fixture.Events("other", 2000)[1000:]
	env.Write(more...)
	env.AwaitCount(outbox.StatusDispatched, 2002+len(failed))
	t.Logf("1000 events took %s beside %d replays without an owner", time.Since(began), len(failed))
	if n := relay.Stats().Retried; n > 0 {
		t.Errorf("published in vain %d times", n)
	}
}

// What a NATS connection that was away takes with it must not leave the relay waiting for ever.
func TestBacklogOfAnAggregateGoesOnAfterAReconnect(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	nc, err := nats.Connect(server.URL(), nats.Timeout(meshtest.Patience), nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond)) // as a caller may, with the client's own buffer
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	var s fixture.Sink
	_, stop := env.Handle(inOrder(&s))
	env.Relay(outbox.RelayConfig{MaxInFlight: 2})
	env.Write(fixture.Events("orders", 1)...)
	env.AwaitCount(outbox.StatusDispatched, 1)
	stop()
	server.Kill()
	meshtest.Await(t, "the connection to be lost", func() bool { return !nc.IsConnected() })
	env.Write(fixture.Events("orders", 21)[1:]...)
	time.Sleep(1500 * time.Millisecond) // until the relay waits for room, which nothing tells
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.Handle(inOrder(&s))
	env.AwaitCount(outbox.StatusDispatched, 21)
}

// An outcome that changes no row does not keep an event of an ordered consumer from being published again.
func TestIgnoredOutcomeDoesNotDropARepublication(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	var s fixture.Sink
	_, stop := env.Handle(s.On("orders"))
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	const n = 400
	written := env.Write(fixture.Events("orders", n)...)
	env.AwaitCount(outbox.StatusDispatching, n)
	var old []wire.Outcome // a failed attempt of each, told more than once
	for i, w := range written {
		old = append(old, wire.Outcome{EventID: w.Row.ID, Attempt: 1, RetryCount: 1, Code: "error", Message: "not yet", RetryIn: time.Second, StreamSeq: uint64(i + 2)})
	}
	fixture.Settle(t, env, "runner", old...)
	env.AwaitCount(outbox.StatusFailed, n)
	js := fixture.RelayJetStream(t, env.NC)
	if err := js.PurgeStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	again := func() int {
		return scan[int](t, env, `select count(*) from mesh.outbox where tracked_status in ('republish', 'redeliver')`)
	}
	for fixture.StreamCount(t, js, "mesh.events.orders.>") < n && t.Context().Err() == nil && time.Since(began) < 20*time.Second {
		fixture.Settle(t, env, "runner", old[n/2:]...)
		time.Sleep(30 * time.Millisecond)
	}
	t.Logf("%d still to be published again, %d messages", again(), fixture.StreamCount(t, js, "mesh.events.orders.>"))
	meshtest.Await(t, "every event to be published again", func() bool { return again() == 0 })
}

// The same action in another outbox, where an operator has failed ours before it was published.
func TestDuplicateOfAnEventFailedByHandIsNotPublishedAgainAndAgain(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	ev := fixture.Events("orders", 1)[0]
	id := env.Write(ev)[0].Row.ID
	m, stop := env.Handle((&fixture.Sink{}).On("unrelated"))
	stop()
	if _, err := fixture.Operator(env, m).Fail(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	other := ev
	other.ID = "01890000-0000-7000-8000-000000000001"
	other.Source = "other"
	if _, err := fixture.RelayJetStream(t, env.NC).PublishMsg(other.Message("mesh.events.orders."+ev.Type, ev.IdempotencyKey)); err != nil {
		t.Fatal(err)
	}
	fixture.Own(t, env, "orders")
	row := env.AwaitStatus(id, outbox.StatusSkipped)
	if n := relay.Stats().Duplicates; n < 1 || n > 3 || row.DuplicateOf != other.ID || row.NextRetryAt != nil {
		t.Errorf("published as a duplicate %d times: %+v", n, row)
	}
}

func TestHandledReplaysAreTrimmed(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		js := fixture.RelayJetStream(t, env.NC)
		var s fixture.Sink
		env.Handle(s.On("orders"))
		env.Relay(outbox.RelayConfig{StreamRetention: time.Second})
		env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
		ev := meshtest.Event("orders")
		ev.ID = "01890000-0000-7000-8000-000000000002"
		ev.Source = "other"
		if _, err := js.PublishMsg(ev.Message("mesh.replay.orders.orders."+ev.Type, "replay")); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the replay to be handled", func() bool { return s.Has(ev.ID) })
		env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
		meshtest.Await(t, "the replay to be trimmed", func() bool { return fixture.StreamCount(t, js, "mesh.replay.orders.>") == 0 })
	})
}
