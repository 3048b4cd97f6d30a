//go:build full && soak

package flow_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// One tenant's gateway hangs for its 100 renewals, while another tenant renews 700 subscriptions.
func TestSoakHangingTenantUndoesNoOtherTenantsFlow(t *testing.T) {
	for _, setting := range []string{"FairBy", "Tenant"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) { renewBesideAHangingTenant(t, setting) })
		})
	}
}

func renewBesideAHangingTenant(t *testing.T, setting string) {
	const hanging, healthy = 100, 700
	w := worldOn(t, meshtest.New(t))
	w.Mesh.DrainTimeout = time.Second
	cfg := w.Pool.Config()
	cfg.MaxConns = 24
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	w.check(err)
	t.Cleanup(pool.Close)
	box := outbox.New(pool)

	gateway := func(ctx context.Context) error {
		if mesh.Header(ctx, "tenant") == "hanging" {
			<-ctx.Done()
			return ctx.Err()
		}
		time.Sleep(200 * time.Millisecond)
		return nil
	}
	bank := []mesh.Subscription{
		flow.Handle(box, charge, func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[item]) (string, error) { return "R", gateway(ctx) }),
		flow.HandleUndoAlways(box, refund, func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[item]) error { return gateway(ctx) }),
	}
	if setting == "FairBy" {
		bank[0].FairBy = "tenant"
	} else {
		w.Mesh.Defaults = mesh.Defaults{Tenant: "tenant"}
	}
	runner := flow.New(box, flow.Definition[order]{Name: "renewal", Steps: []flow.Step[order]{chargeStep.Within(15 * time.Minute)}})
	w.Handle(append(bank, runner.Subscription())...)

	for n := range hanging + healthy {
		tenant := "healthy"
		if n < hanging {
			tenant = "hanging"
		}
		ctx := mesh.WithHeader(t.Context(), "tenant", tenant)
		w.check(box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			return runner.Start(ctx, tx, fmt.Sprint(tenant, n), order{})
		}))
	}
	began := time.Now()
	const count = `select count(*) from mesh.flow where aggregate_id like 'healthy%' and state = any($1)`
	for query[int](w, count, []string{"running"}) > 0 && time.Since(began) < 16*time.Minute {
		time.Sleep(10 * time.Second)
	}
	done := query[int](w, count, []string{"done"})
	t.Logf("%d of %d healthy flows are done after %s", done, healthy, time.Since(began))
	if done != healthy {
		t.Error("a healthy tenant's flow has timed out")
	}
}
