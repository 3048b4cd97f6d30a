//go:build full

package outbox_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOperatorDecidesAndSteersFromGo(t *testing.T) {
	t.Parallel()
	env, ctx := meshtest.New(t), t.Context()
	op := outbox.Operator{DB: env.Pool, Mesh: env.NewMesh()}
	if err := op.ApplyTopology(ctx, mesh.Topology{MaxBytes: 1 << 20}); err == nil || !strings.Contains(err.Error(), "MESH_EVENTS") {
		t.Errorf("another size of the stream: got %v", err)
	}
	env.Relay(outbox.RelayConfig{})
	first, second := meshtest.Event("orders"), meshtest.Event("orders")
	second.AggregateID = first.AggregateID
	written := env.Write(first, second)
	head, follower := written[0].Row.ID, written[1].Row.ID
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.ID == head {
			return mesh.RetryAfter(5*time.Minute, errors.New("not yet"))
		}
		return nil
	}))
	env.AwaitStatus(head, outbox.StatusFailed)

	row, attempts, record, err := op.Get(ctx, head)
	if err != nil || row.ErrorMessage != "not yet" || len(attempts) != 1 || record.RetryCount != 1 {
		t.Fatalf("got %+v, %+v, %+v, %v", row, attempts, record, err)
	}
	if blocked, err := op.Blocked(ctx, "orders"); err != nil || len(blocked) != 1 || blocked[0].Head.EventID != head {
		t.Errorf("blocked: %+v, %v", blocked, err)
	}
	meshtest.Await(t, "the follower to be held", func() bool {
		held, err := outbox.DefaultSchema.HeldAggregates(ctx, env.Pool, 10)
		requireNoError(t, err)
		return len(held) == 1 && held[0].Head == head && held[0].Events == 1
	})

	state := func() *meshtype.Durable {
		s, err := engine.Of(op.Mesh).Registry.Subscription(ctx, "orders")
		requireNoError(t, err)
		return s.Durable
	}
	requireNoError(t, op.PauseSubscription(ctx, "orders", time.Now().Add(time.Hour)))
	if state().PausedUntil.IsZero() {
		t.Error("the subscription is not paused")
	}
	if row, err := op.Dispatch(ctx, head, outbox.Action{By: "ada", Reason: "done by hand"}); err != nil || row.Status != outbox.StatusDispatched {
		t.Fatalf("got %+v, %v", row, err)
	}
	if _, err := op.Fail(ctx, head, outbox.Action{By: "ada"}); !outbox.Refused(err) {
		t.Errorf("failing a handled event: got %v, want a refusal", err)
	}
	requireNoError(t, op.ResumeSubscription(ctx, "orders"))
	env.AwaitStatus(follower, outbox.StatusDispatched)

	requireNoError(t, op.SetSubscription(ctx, "orders", mesh.Settings{AckWait: time.Minute}, 0))
	if got := state().AckWait; got != time.Minute {
		t.Errorf("AckWait is %s", got)
	}
	moved, err := op.Move(ctx, mesh.Move{From: "orders", To: "sales"}, outbox.MoveOptions{NoInbox: true})
	if err != nil || !slices.Equal(moved.Consumers, []string{"orders"}) {
		t.Errorf("moved %+v, %v", moved, err)
	}
}
