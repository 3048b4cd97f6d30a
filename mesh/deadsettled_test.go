//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

func TestSweepKeepsDeadLettersThatStillNeedAnOperator(t *testing.T) {
	t.Parallel()
	e := start(t)
	fails := mesh.Handle(mesh.RawRoute("orders", ordered), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) })
	p := e.handle(fails)
	ev := e.event("orders")
	ev.Generation = 2
	e.awaitSettled("orders", e.publish(ev))
	sweeper := upkeep.DeadSweeper{Mesh: p.Mesh, Owns: func(source string) bool { return source == e.source }}
	for _, c := range []struct {
		name, subscription, source, status string
		generation, left                   int
	}{
		{"settled before it failed again", "orders", e.source, meshtype.RecordSkipped, 1, 1},
		{"settled at another subscription", "audit", e.source, meshtype.RecordDispatched, 3, 1},
		{"of another outbox", "orders", "other", meshtype.RecordDispatched, 3, 1},
		{"replay under way", "orders", e.source, meshtype.RecordReplaying, 3, 1},
		{"settled", "orders", e.source, meshtype.RecordDispatched, 3, 0},
	} {
		e.putRecord(meshtype.Record{EventID: ev.ID, Subscription: c.subscription, Source: c.source, Status: c.status, Generation: c.generation})
		if err := sweeper.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		if depths, err := engine.Of(p.Mesh).DeadLetters.DeadLetterDepths(t.Context()); err != nil || int(depths["orders"]) != c.left {
			t.Fatalf("%s: DeadLetterDepths = %v, %v; want %d for orders", c.name, depths, err, c.left)
		}
	}
}

func TestSweepFollowsRenamesAndMovesAndIsCheapAtRest(t *testing.T) {
	t.Parallel()
	e := start(t)
	m, ev := e.mesh(mesh.Config{}), e.event("orders")
	ev.Source = e.source
	// The consumer moved from shop to billing. The subscriptions log and trail were renamed to audit, and a new one is called trail.
	for durable, checkpoint := range map[string]string{
		e.OwnerDurable("shop"): `{"subscription":"shop"}`, e.OwnerDurable("billing"): `{"subscription":"billing"}`,
		e.OwnerDurable("audit"): `{"subscription":"audit","renames":[{"from":"log"},{"from":"trail"}]}`,
	} {
		e.publishRaw("$KV."+e.FloorsBucket()+"."+durable, nil, []byte(checkpoint))
	}
	bury := func(subscription, eventType string) {
		msg := ev.Message(e.DeadSubject(subscription, "orders", eventType), subscription+eventType)
		msg.Header.Set("mesh-subscription", subscription)
		e.publishRaw(msg.Subject, msg.Header, msg.Data)
	}
	for _, subscription := range []string{"shop", "log", "trail", "webhook"} {
		bury(subscription, ev.Type)
	}
	sweeper := upkeep.DeadSweeper{Mesh: m, Owns: func(source string) bool { return source == e.source }}
	sweep := func() (received uint64) {
		before := m.Conn().Stats().InBytes
		if err := sweeper.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		return m.Conn().Stats().InBytes - before
	}
	want := map[string]uint64{"shop": 1, "log": 1, "trail": 1, "webhook": 1}
	for _, c := range []struct{ subscription, eventType, status, gone string }{
		{"trail", ev.Type, meshtype.RecordFailed, ""},
		{"billing", "an illegal type", meshtype.RecordSkipped, ""},
		{"billing", ev.Type, meshtype.RecordDispatched, "shop"},
		{"audit", ev.Type, meshtype.RecordDispatched, "log"},
	} {
		e.putRecord(meshtype.Record{EventID: ev.ID, Subscription: c.subscription, Source: e.source, Consumer: "orders", EventType: c.eventType, Status: c.status, Generation: 1})
		sweep()
		delete(want, c.gone)
		if got, err := engine.Of(m).DeadLetters.DeadLetterDepths(t.Context()); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s at %s: left %v, want %v: %v", c.status, c.subscription, got, want, err)
		}
	}

	few := sweep()
	for i := range 100 {
		bury("webhook", fmt.Sprint("type", i))
	}
	if many := sweep(); many > few+500 {
		t.Errorf("a sweep at rest receives %d bytes with 2 dead letters, and %d with 102", few, many)
	}
}
