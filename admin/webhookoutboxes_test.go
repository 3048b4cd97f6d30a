package admin

import (
	"context"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/hooktaps"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEveryOutboxRefillsAnEndpointsGap(t *testing.T) {
	t.Parallel()
	shop, ctx := newJobsOutbox(t, meshtest.New(t)), t.Context()
	billing := shop.besideIt()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	h := firstFails{got: map[string]int{}}
	handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.got[d.ID]++
		return nil
	}
	m, _ := shop.Handle(mesh.Tap("router", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), handle)))
	var ids []string
	var taps []*hooktaps.Reconciler
	for _, o := range []*jobsOutbox{shop, billing} {
		o.Relay(outbox.RelayConfig{})
		id := o.AwaitStatus(o.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched).ID
		meshtest.Await(t, "the tap to get the event", func() bool { return h.times(id) == 1 })
		own, err := o.Outbox.Read(ctx)
		must(err)
		o.Bucket = bucket.New(m)
		snapshot.NewCache(o.Deps, nil, o.Log).Register(ctx, &snapshot.Snapshot{Relay: client.Relay{Source: own.Source}, OwnID: own})
		o.Env.Run("peers", o.Peers.Run)
		meshtest.Await(t, "the directory of outboxes", func() bool {
			_, err := o.Peers.List(ctx)
			return err == nil
		})
		ids = append(ids, id)
		taps = append(taps, hooktaps.NewReconciler(o.Deps, o.Log))
	}
	gap := mesh.Gap{Open: []string{"orders"}, Since: time.Now().Add(-time.Hour), Until: time.Now()}

	must(taps[0].Refill(ctx, &mesh.SubscriptionState{Name: "router", Durable: &mesh.Durable{}, Floor: &mesh.Checkpoint{Gaps: []mesh.Gap{gap}}}))
	must(taps[1].Reconcile(ctx))
	meshtest.Await(t, "the events of both outboxes to come again", func() bool { return h.times(ids[0]) == 2 && h.times(ids[1]) == 2 })
	must(shop.Bucket.All(ctx, hookqueue.SharedGapKey+">", func(key string, _ []byte, _ uint64) { t.Errorf("%s is left", key) }))
}
