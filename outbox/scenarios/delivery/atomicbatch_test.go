//go:build full

package delivery

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/bench/delay"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// byBatches runs a relay that publishes a backlog by atomic batches.
func byBatches(t *testing.T, env *meshtest.Env) *outbox.Relay {
	t.Helper()
	r, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	fixture.PublishByBatches(r)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return r
}

// checkPlaces makes sure that rows name the place of their message, and every event has one.
func checkPlaces(t *testing.T, env *meshtest.Env, want int) (inBatches int) {
	t.Helper()
	js := fixture.PatientJetStream(t, env.NC)
	rows, err := env.Pool.Query(t.Context(), `select id::text, stream_seq from mesh.outbox`)
	if err != nil {
		t.Fatal(err)
	}
	type place struct {
		ID  string
		Seq uint64
	}
	places, err := pgx.CollectRows(rows, pgx.RowToStructByPos[place])
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), "MESH_EVENTS")
	if err != nil {
		t.Fatal(err)
	}
	if len(places) != want || stream.CachedInfo().State.Msgs != uint64(want) {
		t.Errorf("%d rows, %d messages, want %d", len(places), stream.CachedInfo().State.Msgs, want)
	}
	for _, p := range places {
		msg, err := stream.GetMsg(t.Context(), p.Seq)
		if err != nil {
			t.Fatal(err)
		}
		if msg.Header.Get("ce-id") != p.ID {
			t.Fatalf("event %s is said to be at %d, where %s is", p.ID, p.Seq, msg.Header.Get("ce-id"))
		}
		if msg.Header.Get("Nats-Batch-Id") != "" {
			inBatches++
		}
	}
	return inBatches
}

// One message that the stream has already is enough for the server to refuse a batch.
//
//test:race
//test:slow
func TestBacklogGoesByAtomicBatches(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	_, away := env.Handle(s.On("orders"))
	_, stop := env.Relay(outbox.RelayConfig{})
	all := fixture.Events("orders", 2001)
	for i := range all {
		all[i].AggregateID = fmt.Sprint("O-", i)
	}
	env.Write(all[0])
	env.AwaitCount(outbox.StatusDispatched, 1) // the outbox has its source id, the consumer its durable
	away()
	stop()
	written := env.Write(all[1:]...)
	js := fixture.PatientJetStream(t, env.NC)
	known := written[700].Row
	var source string
	if err := env.Pool.QueryRow(t.Context(), `select source_id::text from mesh.meta`).Scan(&source); err != nil {
		t.Fatal(err)
	}
	e := known.Event
	e.Source = source
	msg := e.Message("mesh.events.orders."+e.Type, e.MsgID())
	msg.Header.Set(wire.HeaderAfter, wire.AfterNothing) // as a relay does
	if _, err := js.PublishMsg(t.Context(), msg); err != nil {
		t.Fatal(err)
	}
	relay := byBatches(t, env)
	env.AwaitCount(outbox.StatusDispatching, 2000)
	env.Handle(s.On("orders"))
	env.AwaitCount(outbox.StatusDispatched, 2001)
	if s.Count() != 2001 {
		t.Errorf("%d handled", s.Count())
	}
	in := checkPlaces(t, env, 2001)
	// What was acked too late for the relay counts as a duplicate too.
	if stats := relay.Stats(); in < 500 || in > 1999 || stats.Published+stats.Duplicates != 2000 || stats.Duplicates == 0 {
		t.Errorf("%d in batches, %+v; want 500 to 1999 in batches, and 2000 publishes with some duplicates", in, stats)
	}
}

// A relay tries batches by itself, and what it mixes lies where its rows say.
func TestRelayTriesBatchesBesideSingleMessages(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	// 128 messages in each round trip are too few for the relay to do without a trial, however fast the machine is.
	const inFlight, roundTrip = 128, 20 * time.Millisecond
	env, server := fixture.OnChild(t)
	proxy, url, err := delay.NATS(server.URL(), roundTrip)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	far := *env
	if far.NC, err = mesh.Connect(url); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(far.NC.Close)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	const n = 4000 // two trials and what follows
	all := fixture.Events("orders", n)
	for i := 0; i < n; i += 2000 {
		env.Write(all[i : i+2000]...)
	}
	far.Relay(outbox.RelayConfig{MaxInFlight: inFlight})
	env.AwaitCount(outbox.StatusDispatched, n)
	if in := checkPlaces(t, env, n); in == 0 {
		t.Error("no batch was tried")
	}
}

// A stream that is full, or has become so within a batch, takes its events later.
func TestBatchesAreRefusedByAFullStream(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.Write(fixture.Events("orders", 1)...)
	byBatches(t, env)
	env.AwaitCount(outbox.StatusDispatched, 1)
	limitEvents(t, env.NC, int64(fixture.EventsInfo(t, env.NC).State.Bytes)+100_000)
	env.Write(fixture.Events("orders", 1001)[1:]...)
	meshtest.Await(t, "the first of them", func() bool { return s.Count() > 10 })
	limitEvents(t, env.NC, 256<<20)
	env.AwaitCount(outbox.StatusDispatched, 1001)
	if s.Count() != 1001 {
		t.Errorf("%d handled", s.Count())
	}
}

// The server tells that it denied a batch's messages, and then knows of no batch: nothing waits for an answer.
func TestBacklogThatMayNotBePublishedEndsTheRelayAtOnce(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	admin := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	var s fixture.Sink
	roles.As(admin, mesh.RoleHandler).Handle(s.On("orders"))
	meshtest.Await(t, "the owner", func() bool {
		js, err := jetstream.New(admin.NC)
		if err != nil {
			t.Fatal(err)
		}
		_, err = js.Consumer(t.Context(), "MESH_EVENTS", "own_orders")
		return err == nil
	})
	admin.Write(fixture.Events("orders", 100)...)
	log := &lines{}
	m, err := mesh.New(roles.Connect(mesh.RoleAdmin), mesh.Config{Logger: log.logger()})
	if err != nil {
		t.Fatal(err)
	}
	relay, err := outbox.NewRelay(admin.Pool, m, outbox.RelayConfig{Logger: log.logger()})
	if err != nil {
		t.Fatal(err)
	}
	fixture.PublishByBatches(relay)
	stop := admin.Run("relay that may not publish", relay.Run)
	meshtest.Await(t, "the relay to end", func() bool {
		return log.has("lacks a permission", `"subject":"mesh.events.orders.order.created"`)
	})
	if n := relay.Stats().Retried; n > 0 {
		t.Errorf("%d publishes were given up before", n)
	}
	stop()
	roles.As(admin, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	admin.AwaitCount(outbox.StatusDispatched, 100)
}
