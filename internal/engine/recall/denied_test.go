//go:build full

package recall_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/recall"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An open call would withhold the subscription's retries until it expires.
func TestCallIsClosedIfItsNaksAreDenied(t *testing.T) {
	t.Parallel()
	// The user may ack a message that it has received: only a recall's subjects have no time.
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`jetstream { max_file_store: 1TB }
		authorization { users: [{user: app, password: app, permissions: {publish: {deny: ["$JS.ACK.*.*.*.*.*.0.0"]}}}] }
		no_auth_user: app`)})
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	e := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	e.Relay(outbox.RelayConfig{})
	release := make(chan struct{})
	defer close(release)
	m, _ := e.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-release; return nil }))
	e.Write(meshtest.Event("orders"))
	engine := engine.Of(m)
	var durable *jetstream.ConsumerInfo
	meshtest.Await(t, "a delivery", func() bool {
		durable, err = engine.Registry.DurableInfo(t.Context(), "own_orders")
		return err == nil && durable.NumAckPending > 0
	})

	member := recall.NewBoard(engine.Bus, engine.Registry).Member(recall.Config{
		Subscription: "orders", Durable: durable.Name, AckWait: time.Hour, Held: func() []uint64 { return nil },
	})
	durable.Cluster = &jetstream.ClusterInfo{Replicas: []*jetstream.PeerInfo{{}}} // a member acts only for a replicated durable
	member.Join(t.Context(), durable)
	e.Run("member", func(ctx context.Context) error { member.Run(ctx); return nil })
	member.Interrupt()
	var c struct{ Closed, Recalled bool }
	meshtest.Await(t, "the call to be closed", func() bool {
		_, _, err := engine.Registry.Checkpoints.Load(t.Context(), floors.Recall.Key("orders"), &c)
		return err == nil && c.Closed
	})
	if c.Recalled {
		t.Error("the call says that it has recalled messages, want it closed without that")
	}
}
