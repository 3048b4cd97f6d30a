//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestDefaultsRetryForLongOnlyWithRealDelays(t *testing.T) {
	t.Parallel()
	for _, realDelays := range []bool{false, true} {
		env := outboxtest.New(t, outboxtest.Config{Defaults: mesh.Defaults{Tenant: "tenant"}, RealDelays: realDelays})
		sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
			if d.Attempt <= 10 {
				return errors.New("the bank is down")
			}
			return nil
		})
		sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
		env.Handle(sub)
		id := env.Write(mesh.Event{Consumer: "billing", Type: "invoice.due"})
		env.Settle()
		if realDelays {
			env.RequireHandled(id)
		} else {
			env.RequireExhausted(id, "the bank is down")
		}
	}
}
