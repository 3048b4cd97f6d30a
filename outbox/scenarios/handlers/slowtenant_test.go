//go:build full

package handlers

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestQuickTenantPassesAHangingAndASlowOne(t *testing.T) {
	meshtest.Jobs(t)
	for _, length := range []time.Duration{3 * time.Second, 8 * time.Second} {
		t.Run(fmt.Sprint(length), func(t *testing.T) {
			withRelay(t, func(t *testing.T, env *meshtest.Env) {
				env.Mesh.Defaults.Tenant = "tenant"
				env.Mesh.DrainTimeout = time.Second
				pool := poolOf(t, env, 8)
				names := []string{"a", "b", "c"}
				var slow, quick atomic.Int64
				var subs []mesh.Subscription
				for _, name := range names {
					subs = append(subs, outbox.Handle(outbox.New(pool), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
						switch d.Headers["tenant"] {
						case "hanging":
							return hangUntilCutOff(ctx)
						case "slow":
							defer slow.Add(1)
							return retry.Sleep(ctx, length)
						}
						defer quick.Add(1)
						return retry.Sleep(ctx, 10*time.Millisecond)
					}))
				}
				env.Handle(subs...)
				for _, name := range names {
					writeForTenant(env, 20, name, "hanging")
					writeForTenant(env, 60, name, "slow")
				}
				time.Sleep(100 * time.Second)

				began, before := time.Now(), slow.Load()
				for n := range 40 {
					writeForTenant(env, 1, names[n%len(names)], "quick")
				}
				for quick.Load() < 40 && time.Since(began) < 30*time.Second {
					time.Sleep(100 * time.Millisecond)
				}
				took := time.Since(began)
				t.Logf("%d of 40 quick calls in %s", quick.Load(), took)
				if took > 20*time.Second { // it may wait for one slow call, until each subscriber is known to be quick
					t.Error("want all within 20 s")
				}
				time.Sleep(30*time.Second - took)
				t.Logf("%d slow calls in 30 s", slow.Load()-before)
				if slow.Load()-before < int64(30*time.Second/length) {
					t.Error("the slow tenant has had less than one connection")
				}
			})
		})
	}
}
