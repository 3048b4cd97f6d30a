package flow_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestParticipantsAndCallbacksMustJoinTheirTransaction(t *testing.T) {
	w := newWorld(t)
	box := outbox.New(w.Pool)
	record := func(ctx context.Context, what string) error {
		write := func(ctx context.Context, tx pgx.Tx) error { return effect(ctx, tx, "A", what) }
		if err := box.InTx(ctx, write); err == nil || !strings.Contains(err.Error(), "outbox.Join(ctx)") {
			t.Errorf("InTx in %s returned %v, want a refusal", what, err)
		}
		return box.InTx(outbox.Join(ctx), write)
	}
	def := define(chargeStep)
	runner := flow.New(box, def)
	runner.Done = func(ctx context.Context, _ pgx.Tx, _ flow.Flow[order]) error { return record(ctx, "done") }
	w.Handle(runner.Subscription(), flow.Handle(box, charge, func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[item]) (string, error) {
		return "R", record(ctx, "charge")
	}))
	w.start(def, "A", "book")
	w.await("A", "done")
	if got := query[string](w, `select string_agg(what, ' ' order by n) from effect`); got != "charge done" {
		t.Errorf("got the effects %q, want charge and done", got)
	}
}
