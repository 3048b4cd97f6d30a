//go:build full

package mesh_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func TestSubscriptionOf300ConsumersStarts(t *testing.T) {
	t.Parallel()
	e := start(t)
	_, succeed := script()
	var subs []mesh.Subscription
	for i := range 300 {
		s := mesh.Handle(mesh.RawRoute(fmt.Sprintf("warehouse-number-%d", i), mesh.AnyType), succeed)
		s.Name = "warehouses"
		subs = append(subs, s)
	}
	e.handle(subs...)
	e.awaitSettled("warehouses", e.publish(e.event("warehouse-number-299")))
}

func TestDurableFollowsALimitThatComesAndGoes(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	for _, step := range []struct {
		limits          string
		before, changed int
	}{{"", 100_000, 100_000}, {"limits { max_ack_pending: 50 }", 50, 50}, {"", 50, 100_000}} {
		t.Run(step.limits, func(t *testing.T) {
			e := startWith(t, natsd.Config{StoreDir: store, ConfigText: []byte("jetstream { max_file_store: 4GB\n" + step.limits + "}")}, small)
			h, succeed := script()
			p := e.handle(orders(succeed))
			e.awaitSettled("orders", e.publish(e.event("orders")))
			before := e.durable("orders").Config.MaxAckPending
			_, err := engine.Of(p.Mesh).Topology.ChangeStreams(t.Context(), mesh.Topology{}, nil)
			if changed := e.durable("orders").Config.MaxAckPending; err != nil || before != step.before || changed != step.changed || h.count() != 1 {
				t.Errorf("max_ack_pending is %d, then %d; %d events handled; error %v", before, changed, h.count(), err)
			}
		})
	}
}

func TestReplicasAreChangedAndNewStreamsInheritThem(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(cluster.URL(), opts...) })
	m := e.mesh(mesh.Config{})
	seq := e.publish(e.event("orders"))
	if _, err := engine.Of(m).Topology.ChangeStreams(t.Context(), mesh.Topology{Replicas: 3}, nil); err != nil {
		t.Fatal(err)
	}
	cluster.AwaitCurrent()
	if err := e.js.DeleteStream(t.Context(), e.DeadStream()); err != nil {
		t.Fatal(err)
	}
	for _, topology := range []mesh.Topology{small, {Replicas: 3}} { // the first creates, the second compares
		if err := engine.Of(m).Topology.ApplyTopology(t.Context(), topology); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(e.messages(e.EventsStream(), seq)); n != 1 {
		t.Errorf("%d of 1 events are left", n)
	}
}
