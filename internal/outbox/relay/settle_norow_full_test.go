//go:build full

package relay_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The relay has only the fewest NATS permissions that a deployed nats.conf may give it.
func TestFailingEventWithoutARowIsRetried(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartFirstReleaseRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, migrated), roles.Connect(mesh.RoleAdmin))
	var mu sync.Mutex
	attempts := map[string][]int{}
	ran := func(name string) []int {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(attempts[name])
	}
	// Each handler deletes its event's row, and succeeds at the fourth attempt.
	failing := func(consumer string) mesh.Subscription {
		sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if _, err := env.Pool.Exec(ctx, `delete from mesh.outbox where id = $1`, d.ID); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			attempts[consumer] = append(attempts[consumer], d.Attempt)
			if d.Attempt < 4 {
				return errors.New("the partner answers 503")
			}
			return nil
		})
		sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: 10 * time.Millisecond}
		return sub
	}
	fair, overtime, exhausted := failing("fair"), failing("overtime"), failing("exhausted")
	fair.FairBy = "tenant"
	overtime.MaxAttempts = 1
	overtime.RetryFor = time.Hour
	exhausted.FairBy = "tenant"
	exhausted.MaxAttempts = 3
	roles.As(env, mesh.RoleHandler).Handle(fair, overtime, exhausted)
	roles.As(env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event("fair"), meshtest.Event("overtime"), meshtest.Event("exhausted"))

	for _, name := range []string{"fair", "overtime"} {
		meshtest.Await(t, "the fourth attempt of "+name, func() bool { return slices.Contains(ran(name), 4) })
		if got, want := ran(name), []int{1, 2, 3, 4}; !slices.Equal(got, want) {
			t.Errorf("%s has made the attempts %v, want %v", name, got, want)
		}
	}
	op := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}
	var letters []meshtype.DeadLetter
	meshtest.Await(t, "a dead letter", func() bool {
		letters, _, _ = engine.Of(op.Mesh).DeadLetters.DeadLetters(env.Context(), meshtype.DeadFilter{}, 10, "")
		return len(letters) > 0
	})
	if _, err := op.ReplayDead(env.Context(), letters[0].Seq, operator.Action{By: "test"}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the replay", func() bool { return len(ran("exhausted")) >= 4 })
	if denied := roles.Denied(); len(denied) > 0 {
		t.Errorf("NATS has denied %v", denied)
	}
}
