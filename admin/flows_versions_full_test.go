//go:build full

package admin_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestViewsNameAnEmptyUndoAndAFlowThatWaitsForNewerCode(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	box := outbox.New(env.Pool)
	charge, refund := flow.Request[int, flow.None]{Consumer: "bank", Type: "charge"}, flow.Undo[int]{Consumer: "bank", Type: "refund"}
	older := flow.New(box, flow.Definition[int]{Name: "pay", Steps: []flow.Step[int]{flow.Ask(charge, func(n int) int { return n }).Undo(refund)}})
	newer := older
	newer.Definition.Version = 1
	env.Handle(older.Subscription(),
		flow.Handle(box, charge, func(context.Context, pgx.Tx, mesh.Delivery[int]) (flow.None, error) {
			return flow.None{}, errors.New("504 Gateway Timeout")
		}),
		flow.HandleUndo(box, refund, func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
	err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return errors.Join(newer.Start(ctx, tx, "O-1", 1), newer.Update(ctx, tx, "O-1", func(n *int) { *n++ }), newer.Cancel(ctx, tx, "O-1", "asked"))
	})
	if err != nil {
		t.Fatal(err)
	}
	s := serve(t, env)
	s.awaitText(base+"/trace/O-1", "the service changed the flow's data")
	s.awaitText(base+"/trace/O-1", "the undo of charge found nothing to undo: its participant has no record of the request")
	s.awaitText(base+"/overview", "it has version 1, and this process only 0: deploy the newer code")
	s.awaitText(base+"/doctor", "deploy a definition whose Version is at least 1")
	s.awaitText(flowsPath, `"waitsFor":"newer code"`)
}
