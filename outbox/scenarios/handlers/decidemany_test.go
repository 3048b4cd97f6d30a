//go:build full

package handlers

import (
	"context"
	"errors"
	"slices"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Events are chosen, oldest first, and skipped, marked failed and marked done in bulk; what the same action did before is told again.
func TestManyEventsAreDecidedByFilter(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("down") }))
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	op := operator.Operator{DB: env.Pool, Mesh: m}
	failed := failMany(t, env, "orders", 6)
	waiting := env.Write(meshtest.Event("nobody"), meshtest.Event("nobody"))

	choose := func(operation string, f operator.Query) (targets []operator.Target) {
		t.Helper()
		if err := op.Select(t.Context(), operation, f, func(c operator.Selected) error { targets = append(targets, c.Target); return nil }); err != nil {
			t.Fatal(err)
		}
		return targets
	}
	ids := func(targets []operator.Target) (list []string) {
		for _, t := range targets {
			list = append(list, t.ID)
		}
		return list
	}
	chosen := choose(operator.OpSkip, operator.Query{Consumers: []string{"orders"}})
	if !slices.Equal(ids(chosen), ids(failed)) {
		t.Errorf("chosen %v, not the failed ones in their order, %v", ids(chosen), ids(failed))
	}
	pending := choose(operator.OpSkip, operator.Query{Statuses: []string{outbox.StatusPending}, Consumers: []string{"nobody"}})
	if !slices.Equal(ids(pending), []string{waiting[0].Row.ID, waiting[1].Row.ID}) {
		t.Errorf("of the pending ones %v were chosen", ids(pending))
	}
	for _, step := range []struct {
		op, status string
		targets    []operator.Target
	}{
		{operator.OpSkip, outbox.StatusSkipped, append(slices.Clone(chosen[:2]), pending...)},
		{operator.OpDispatch, outbox.StatusDispatched, chosen[2:4]},
		{operator.OpFail, outbox.StatusFailed, chosen[4:]},
	} {
		for range 2 { // as after a crash
			for i, r := range op.DecideMany(t.Context(), step.op, step.targets, operator.Action{ID: "job-" + step.op, By: "ann", Reason: "test"}) {
				row, _ := env.Row(r.ID)
				if r.Err != nil || row.Status != step.status || row.Generation != step.targets[i].Generation+1 {
					t.Errorf("%s: %v, and the event is %s in generation %d", step.op, r.Err, row.Status, row.Generation)
				}
			}
		}
	}
	for _, r := range op.DecideMany(t.Context(), operator.OpSkip, chosen[2:4], operator.Action{ID: "later"}) {
		if state := (*operator.StateError)(nil); !errors.As(r.Err, &state) || state.Status != outbox.StatusDispatched {
			t.Errorf("a dispatched event was skipped: %v", r.Err)
		}
	}
	groups, err := operator.DefaultSchema.FailureSummary(t.Context(), env.Pool, operator.GroupFilter{Consumer: "nobody"})
	if err != nil || len(groups) != 1 || groups[0].Status != outbox.StatusSkipped || groups[0].Total != 2 {
		t.Errorf("events without an owner: %+v, %v", groups, err)
	}
	// The budget of the events that are marked failed is the subscription's: they were exhausted before.
	if row, _ := env.Row(chosen[4].ID); row.RetryCount != 2 || row.NextRetryAt != nil {
		t.Errorf("an event without retries is tried again at %v after %d failures", row.NextRetryAt, row.RetryCount)
	}
}

// What an operator does counts by the subscription's number of retries, and the row says who works on an event for long.
//
//test:slow
func TestOperatorsKnowTheSubscription(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	end := make(chan struct{})
	sub := mesh.Handle(mesh.RawRoute("slow", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		select {
		case <-end:
		case <-ctx.Done():
		}
		return nil
	})
	sub.MaxAttempts = 300
	m, _ := env.Handle(sub)
	slow := env.Write(meshtest.Event("slow"))[0].Row.ID
	meshtest.Await(t, "the row to say who works on it", func() bool {
		row, _ := env.Row(slow)
		return row.LockedBy != "" && row.LockedAt != nil && row.Status != outbox.StatusDispatched
	})
	op := operator.Operator{DB: env.Pool, Mesh: m}
	if _, err := op.Fail(t.Context(), slow, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, _, rec, err := op.Get(t.Context(), slow); err != nil || rec.MaxRetries != 300 || rec.Exhausted {
		t.Errorf("record %+v, %v; want MaxRetries 300, not exhausted", rec, err)
	}
	close(end)
}
