//go:build full

package mesh_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

// place makes the durables and checkpoints of subscriptions.
func (e *env) place(names ...string) {
	e.t.Helper()
	m := e.mesh(mesh.Config{})
	var subs []mesh.Subscription
	for _, name := range names {
		subs = append(subs, mesh.Handle(mesh.RawRoute(name, mesh.AnyType), nothing))
	}
	if err := engine.Of(m).Place(e.t.Context(), subs...); err != nil {
		e.t.Fatal(err)
	}
}

func TestActionsOnOneSubscriptionTakeAFewRequests(t *testing.T) {
	t.Parallel()
	e := start(t)
	names := []string{"orders"}
	for i := range 14 {
		names = append(names, fmt.Sprint("other", i))
	}
	e.place(names...)
	m, ctx := e.mesh(mesh.Config{}), t.Context()
	if _, err := engine.Of(m).Registry.Subscription(ctx, "orders"); err != nil { // opens the bucket
		t.Fatal(err)
	}
	costs := func(action string, most uint64, do func() (any, error)) {
		before := m.Conn().Stats().OutMsgs
		_, err := do()
		sent := m.Conn().Stats().OutMsgs - before
		t.Logf("%s: %d requests", action, sent)
		if err != nil || sent > most {
			t.Errorf("%s took %d requests and returned %v, want at most %d", action, sent, err, most)
		}
	}
	costs("a lookup", 4, func() (any, error) { return engine.Of(m).Registry.Subscription(ctx, "orders") })
	costs("a pause", 11, func() (any, error) {
		return engine.Of(m).Registry.PauseSubscription(ctx, "orders", time.Now().Add(time.Hour), "")
	})
	costs("a resume", 12, func() (any, error) { return engine.Of(m).Registry.ResumeSubscription(ctx, "orders") }) // one more looks for a rebuild
}

func TestPauseWorksWhileAnotherSubscriptionHasNoLeader(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	e := on(t, smallCluster, func(opts ...nats.Option) (*nats.Conn, error) { return mesh.Connect(cluster.URL(), opts...) })
	e.place("orders")
	// A durable with one replica stays without a leader while its server is down.
	lone := registry.DurableConfig(e.Names, "lone", []string{"lone"}, time.Minute, registry.Order{})
	lone.Replicas = 1
	meta := cluster.MetaLeader()
	var killed *natstest.Node
	await(t, "the durable to be placed off the cluster's leader", func() bool {
		_ = e.js.DeleteConsumer(t.Context(), e.EventsStream(), lone.Durable)
		if _, err := e.js.CreateOrUpdateConsumer(t.Context(), e.EventsStream(), lone); err != nil {
			return false
		}
		killed = cluster.ConsumerLeader(e.EventsStream(), lone.Durable)
		return killed != meta
	})
	cluster.LeadStream(e.EventsStream(), meta)
	cluster.LeadStream("KV_"+e.FloorsBucket(), meta)
	cluster.LeadConsumer(e.EventsStream(), e.OwnerDurable("orders"), meta)
	killed.Kill()

	m := e.mesh(mesh.Config{})
	if s, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "orders", time.Now().Add(time.Hour), ""); err != nil || !s.Durable.Paused {
		t.Fatalf("pause: got %+v and %v, want a paused durable", s.Durable, err)
	}
	await(t, "the durable to be paused", func() bool { return e.durable("orders").Paused })
	if s, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "orders"); err != nil || s.Durable.Paused {
		t.Fatalf("resume: got %+v and %v, want a running durable", s.Durable, err)
	}
	await(t, "the durable to run", func() bool { return !e.durable("orders").Paused })
	if d, _, err := engine.Of(m).Registry.Owner(t.Context(), "orders"); err != nil || d.Subscription != "orders" {
		t.Errorf("got the owner %q and %v, want orders", d.Subscription, err)
	}
}
