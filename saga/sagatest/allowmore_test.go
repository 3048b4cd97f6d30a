//go:build full

package sagatest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func TestCancelledFlowIsFlaggedForDroppedEvents(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	steps := []flow.Step[int]{flow.Sleep[int](time.Hour), flow.Await[int](shipped).AllowMore()}
	runner := flow.New(env.Outbox, flow.Definition[int]{Name: "delivery", Steps: steps})
	var gotFirst atomic.Bool
	runner.Late = func(_ context.Context, _ pgx.Tx, _ flow.Flow[int], l flow.Late) error {
		if l.Reason == flow.TooLate {
			gotFirst.Store(true)
		}
		return nil
	}
	flows := sagatest.RunFlows(t, env, runner)
	flows.Start("1", 0)
	for range 25 {
		outboxtest.Publish(env, shipped, "1", "a parcel")
	}
	flows.Settle()
	err := env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return runner.Cancel(ctx, tx, "1", "withdrawn") })
	if err != nil {
		t.Fatal(err)
	}
	flows.Settle()
	flows.Require("1", flow.Undone)
	var problem string
	if err := env.Pool.QueryRow(t.Context(), `select coalesce(problem, '') from mesh.flow`).Scan(&problem); err != nil {
		t.Fatal(err)
	}
	if problem != "mismatch" || !gotFirst.Load() {
		t.Errorf("the flow has the problem %q; Late got the first event: %t", problem, gotFirst.Load())
	}
}
