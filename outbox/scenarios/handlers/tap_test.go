//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A long list is read by a consumer, which a handler may not create on the bucket of checkpoints.
func TestHandlerListsManyProcessesWithoutAViolation(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartFirstReleaseRoles(t)
	env := roles.As(meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)), mesh.RoleHandler)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	const n = 60
	bucket := engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}
	for i := range n {
		process := fmt.Appendf(nil, `{"instance":"p%d","seenAt":%q}`, i, time.Now().Format(time.RFC3339))
		if _, err := bucket.Put(t.Context(), fmt.Sprint(string(floors.Process), i), process, 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	if list, err := upkeep.Processes(t.Context(), m); err != nil || len(list) != n {
		t.Errorf("%d processes: %v", len(list), err)
	}
	roles.Settle(env.NC)
	if denied := roles.Denied(); len(denied) > 0 {
		t.Errorf("denied: %q", denied)
	}
}

func TestSequenceIsTheSameInRetriesReplaysAndRefills(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var mu sync.Mutex
	got := map[string][]int64{} // by subscription and event
	failTwice := func(_ context.Context, d mesh.Delivery[struct{}]) error {
		mu.Lock()
		defer mu.Unlock()
		key := d.Subscription + d.ID
		got[key] = append(got[key], d.Sequence)
		if d.AggregateID == "bad" && len(got[key]) <= 2 {
			return errors.New("not yet")
		}
		return nil
	}
	awaitRuns := func(subscription string, row store.Row, n int) {
		t.Helper()
		meshtest.Await(t, fmt.Sprint(n, " runs at ", subscription), func() bool {
			mu.Lock()
			defer mu.Unlock()
			for _, sequence := range got[subscription+row.ID] {
				if sequence != row.Seq {
					t.Fatalf("%s got %v, want %d", subscription, got[subscription+row.ID], row.Seq)
				}
			}
			return len(got[subscription+row.ID]) >= n
		})
	}
	owner := fixture.QuickRetries(mesh.Handle(mesh.Route[struct{}]{Consumer: "orders", Type: "order.created"}, failTwice))
	owner.MaxAttempts = 2
	m, _ := env.Handle(owner, mesh.Tap("search", owner))
	meshtest.Await(t, "the durables", func() bool { list, _ := engine.Of(m).Registry.Durables(t.Context()); return len(list) == 2 })
	env.Relay(outbox.RelayConfig{})
	failing := meshtest.Event("orders")
	failing.AggregateID = "bad"
	written := env.Write(meshtest.Event("orders"), failing)
	good := env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)
	bad := env.AwaitStatus(written[1].Row.ID, outbox.StatusFailed)
	if good.Seq <= 0 || bad.Seq <= good.Seq {
		t.Fatalf("rows %d and %d", good.Seq, bad.Seq)
	}
	op := fixture.Operator(env, m)
	for seq := uint64(1); seq <= 2; seq++ { // the owner's and the tap's
		meshtest.Await(t, "a dead letter", func() bool { _, err := engine.Of(m).DeadLetters.DeadLetter(t.Context(), seq); return err == nil })
		if _, err := op.ReplayDead(t.Context(), seq, operator.Action{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"orders", "search"} {
		awaitRuns(name, bad, 3)
		if _, err := op.Refill(t.Context(), name, "orders", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), operator.RefillOptions{}); err != nil {
			t.Fatal(err)
		}
		awaitRuns(name, good, 2)
	}
}
