//go:build full

package cli

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubsShowNamesTheTenantsThatHoldSlots(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	m := must(mesh.New(o.NC, mesh.Config{DrainTimeout: time.Second, Logger: o.Log}))(t)
	sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		<-ctx.Done()
		return ctx.Err()
	})
	sub.FairBy = "tenant"
	m.Handle(meshtest.Unordered(sub))
	o.Run("billing", engine.Of(m).Run)
	e := meshtest.Event("billing")
	e.Headers = map[string]string{"tenant": "acme"}
	o.Write(e, e)
	o.Relay(outbox.RelayConfig{})
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show billing"+flags, "held slots acme: 2 for over a second")
		o.await("slotHolders", "subs show billing -o json"+flags)
	}
}

func TestSubsShowTellsTheSettingsOfEachProcess(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.runService("shop", func(context.Context, mesh.Delivery[[]byte]) error { return nil }, "mail")
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show mail"+flags, "settings Timeout 30s, RetryFor 23h, MaxAttempts 10, Concurrency 16")
	}
	m := must(mesh.New(o.NC, mesh.Config{Service: "shop", Instance: "shop-2", Logger: o.Log}))(t)
	m.Handle(outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	o.Run("shop-2", engine.Of(m).Run)
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show mail"+flags, "Concurrency 16, in process shop-1", "shared connections), in process shop-2")
		o.await("RetryFor 23h", "subs show mail"+flags)
		o.await("retryForSeconds", "subs show mail -o json"+flags)
	}
}
