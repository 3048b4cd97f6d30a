//go:build full

package handlers

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func writeForTenant(env *meshtest.Env, n int, consumer, tenant string) {
	events := meshtest.SeparateEvents(consumer, n)
	for i := range events {
		events[i].Headers = map[string]string{"tenant": tenant}
	}
	env.Write(events...)
}

//test:slow
func TestTenantThatHangsInTwoSubscribersLeavesThePoolToOthers(t *testing.T) {
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		const timeout = 30 * time.Second
		env.Mesh.Defaults.Tenant = "tenant"
		env.Mesh.DrainTimeout = time.Second
		pool := poolOf(t, env, 4)
		served := make(chan struct{}, 100)
		failures := map[string]*atomic.Int64{"a": {}, "b": {}}
		subs := []mesh.Subscription{subscriberOn(pool, "idle", returnAtOnce)}
		for name, failed := range failures {
			subs = append(subs, outbox.Handle(outbox.New(pool), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
				if d.Headers["tenant"] == "hanging" {
					defer failed.Add(1)
					return hangUntilCutOff(ctx)
				}
				served <- struct{}{}
				return retry.Sleep(ctx, 10*time.Millisecond)
			}))
		}
		env.Handle(subs...)
		writeForTenant(env, 30, "a", "hanging")
		writeForTenant(env, 30, "b", "hanging")
		for failures["a"].Load() < 2 || failures["b"].Load() < 2 {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(timeout)

		before := map[string]int64{"a": failures["a"].Load(), "b": failures["b"].Load()}
		var longest time.Duration
		for n := range 20 {
			began := time.Now()
			writeForTenant(env, 1, []string{"a", "b"}[n%2], "healthy")
			select {
			case <-served:
			case <-time.After(4 * timeout):
			}
			longest = max(longest, time.Since(began))
			if longest >= 2*time.Second {
				t.Fatalf("the healthy tenant's event %d has waited for %s", n, longest)
			}
			time.Sleep(5 * time.Second)
		}
		t.Logf("the healthy tenant has waited for at most %s", longest)
		for name, failed := range failures {
			if failed.Load() == before[name] {
				t.Errorf("the hanging tenant has had no turn in %s, so it cannot recover", name)
			}
		}
	})
}

func TestQuickCallsPassTheBacklogsOfSlowerSubscribers(t *testing.T) {
	meshtest.Jobs(t)
	for _, tenant := range []string{"", "tenant"} {
		t.Run("Tenant="+tenant, func(t *testing.T) {
			withRelay(t, func(t *testing.T, env *meshtest.Env) {
				env.Mesh.Defaults.Tenant = tenant
				pool := poolOf(t, env, 4)
				var handled atomic.Int64
				slow := func(ctx context.Context) error { return retry.Sleep(ctx, 2*time.Second) }
				env.Handle(subscriberOn(pool, "a", slow), subscriberOn(pool, "b", slow), subscriberOn(pool, "c", slow),
					subscriberOn(pool, "quick", func(ctx context.Context) error {
						defer handled.Add(1)
						return retry.Sleep(ctx, 10*time.Millisecond)
					}))
				writeToEach(env, 30, "a", "b", "c")
				time.Sleep(5 * time.Second)
				began := time.Now()
				writeToEach(env, 60, "quick")
				for handled.Load() < 60 && time.Since(began) < 30*time.Second {
					time.Sleep(100 * time.Millisecond)
				}
				t.Logf("%d quick calls in %s", handled.Load(), time.Since(began))
				if time.Since(began) > 10*time.Second {
					t.Error("want all 60 within 10 s")
				}
			})
		})
	}
}

func TestSubscriberWhoseSlotsThePoolHasSetNamesItselfAsTheHolder(t *testing.T) {
	meshtest.Jobs(t)
	withRelay(t, func(t *testing.T, env *meshtest.Env) {
		env.Handle(subscriberOn(poolOf(t, env, 4), "a", func(ctx context.Context) error { return retry.Sleep(ctx, 2*time.Second) }))
		writeToEach(env, 300, "a")
		time.Sleep(90 * time.Second)
		m := env.NewMesh()
		sub, err := engine.Of(m).Registry.Subscription(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if !subhealth.Read(t.Context(), subhealth.Sources{Mesh: m}, []meshtype.SubscriptionState{sub}).WaitsForConnections("a") {
			t.Error("the operator is advised to raise Concurrency, although the pool is the limit")
		}
	})
}
