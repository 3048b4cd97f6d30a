//go:build full

package handlers

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The drill: a handler fails, its event is failed; an operator replays it, the handler has recovered, it is
// dispatched, and the trail is kept.
func TestFailedEventIsReplayedAndItsTrailIsKept(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(errors.New("down"))
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	id := env.Write(fixture.Keyed("drill"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)

	h.Set(nil)
	row, err := op.Replay(t.Context(), id, operator.Action{By: "ada", Reason: "it is back"})
	if err != nil || row.Status != outbox.StatusPending || row.RetryCount != 1 || row.Generation != 1 {
		t.Fatalf("replay: %+v, %v; want pending, RetryCount 1, generation 1", row, err)
	}
	row = env.AwaitStatus(id, outbox.StatusDispatched)
	_, attempts := env.Row(id)
	if row.RetryCount != 1 || row.Generation != 1 || row.ErrorCode != "" || len(attempts) != 1 || h.Deliveries(id) != 2 {
		t.Errorf("row %+v, attempts %+v, %d deliveries; want RetryCount 1, generation 1, no error, 1 attempt, 2 deliveries", row, attempts, h.Deliveries(id))
	}
	rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id)
	if err != nil || rec == nil || rec.Status != meshtype.RecordDispatched || rec.RetryCount != 1 || rec.DecidedBy != "ada" || len(rec.Attempts) != 2 {
		t.Errorf("record %+v, %v; want dispatched, RetryCount 1, decided by ada, 2 attempts", rec, err)
	}
}

func TestExhaustedEventGetsOneMoreAttemptOrAFreshBudget(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(errors.New("down"))
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	e := meshtest.Event("orders")
	e.MaxRetries = 1
	id := env.Write(e)[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusFailed)
	if row.NextRetryAt != nil || row.RetryCount != 1 {
		t.Fatalf("exhausted: %+v; want RetryCount 1 and no retry planned", row)
	}
	failedAgain := func(reset bool) store.Row {
		t.Helper()
		before, _ := env.Row(id)
		if _, err := op.Replay(t.Context(), id, operator.Action{ResetRetries: reset}); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the replay to fail", func() bool {
			row, _ = env.Row(id)
			return row.Status == outbox.StatusFailed && row.RetryCount > before.RetryCount
		})
		return row
	}
	if row := failedAgain(false); row.RetryCount != 2 || row.NextRetryAt != nil {
		t.Errorf("one more attempt: %+v; want RetryCount 2 and no retry planned", row)
	}
	// A budget of one retry: the first failure exhausts it here too, the count goes on.
	if row := failedAgain(true); row.RetryCount != 3 || row.NextRetryAt != nil {
		t.Errorf("a fresh budget: %+v; want RetryCount 3 and no retry planned", row)
	}
	dead, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{Consumer: "orders"}, 50, "")
	if err != nil || len(dead) != 3 || dead[0].ID != id || dead[0].Generation != 2 || dead[2].Generation != 0 || dead[0].RetryCount != 3 {
		t.Errorf("dead letters %+v, %v; want 3 of the event, from generation 2 (RetryCount 3) down to 0", dead, err)
	}
}

func TestSkippedEventIsNotHandled(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	var h fixture.Switchable
	sub := h.On("orders")
	// The durable exists, the handler is down: events are published and wait in the stream.
	m, stop := env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	warm := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(warm, outbox.StatusDispatched)
	stop()
	ids := []string{env.Write(meshtest.Event("orders"))[0].Row.ID, env.Write(meshtest.Event("orders"))[0].Row.ID}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusDispatching)
	}
	op := fixture.Operator(env, m)
	if row, err := op.Skip(t.Context(), ids[0], operator.Action{By: "ada"}); err != nil || row.Status != outbox.StatusSkipped || row.SettledAt == nil {
		t.Fatalf("skip: %+v, %v; want skipped and settled", row, err)
	}
	if row, err := op.Dispatch(t.Context(), ids[1], operator.Action{By: "ada"}); err != nil || row.Status != outbox.StatusDispatched {
		t.Fatalf("dispatch: %+v, %v; want dispatched", row, err)
	}
	last := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.Handle(sub)
	env.AwaitStatus(last, outbox.StatusDispatched)
	if h.Has(ids[0]) || h.Has(ids[1]) {
		t.Error("the handler was run for an event that an operator had settled")
	}
	// Skipped is not the end: replay brings it back.
	if _, err := op.Replay(t.Context(), ids[0], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(ids[0], outbox.StatusDispatched)
	if h.Deliveries(ids[0]) != 1 {
		t.Errorf("%d deliveries", h.Deliveries(ids[0]))
	}
}

func TestEventFailedByHandIsTriedAgainWhenItIsDue(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	started, release := make(chan struct{}, 1), make(chan struct{})
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if d.Generation == 0 {
			started <- struct{}{}
			<-release // still at it when the operator gives up on it
		}
		return h.Handle(ctx, d)
	})
	m, _ := env.Handle(sub)
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatching)
	<-started   // else the operator's word keeps it from running
	stopRelay() // which may find it due at once
	row, err := fixture.Operator(env, m).Fail(t.Context(), id, operator.Action{ErrorCode: "stuck", ErrorMessage: "it hangs"})
	if err != nil || row.Status != outbox.StatusFailed || row.RetryCount != 1 || row.NextRetryAt == nil || row.ErrorCode != "stuck" {
		t.Fatalf("fail: %+v, %v; want failed with code stuck, RetryCount 1, and a retry planned", row, err)
	}
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Status: outbox.StatusFailed}, 0, "")
	if err != nil || len(page.Items) != 1 {
		t.Errorf("list of failed events: %+v, %v", page, err)
	}
	env.Relay(outbox.RelayConfig{})
	row = env.AwaitStatus(id, outbox.StatusDispatched)
	if row.Generation != 1 || row.RetryCount != 1 {
		t.Errorf("row %+v; want generation 1 and RetryCount 1", row)
	}
	close(release) // the first handler succeeds, too late
	meshtest.Await(t, "the late success in the log", func() bool {
		_, attempts := env.Row(id)
		return len(attempts) == 1 && attempts[0].Generation == 0 && attempts[0].ErrorCode == ""
	})
	if late, _ := env.Row(id); late.Generation != 1 || late.Status != outbox.StatusDispatched {
		t.Errorf("row %+v; want it still dispatched in generation 1", late)
	}
}

// Nobody takes the consumer's events yet when an operator fails one: the count goes along.
func TestFailureOfAnEventThatNobodyTakesCounts(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	if row, err := fixture.Operator(env, m).Fail(t.Context(), id, operator.Action{}); err != nil || row.RetryCount != 1 {
		t.Fatalf("fail: %+v, %v; want RetryCount 1", row, err)
	}
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("no")))
	env.Handle(h.On("orders"))
	meshtest.Await(t, "the second failure", func() bool {
		row, _ := env.Row(id)
		return row.RetryCount == 2
	})
}

// The mark of the first publish comes after the operator's word, and is not to be taken for the second's.
func TestEventDecidedBeforeItWasMarkedIsPublishedAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	started, release := make(chan struct{}, 2), make(chan struct{})
	defer close(release)
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if d.Generation == 0 {
			started <- struct{}{}
			<-release
		}
		return h.Handle(ctx, d)
	}))
	op := fixture.Operator(env, m)
	replayed := env.Write(meshtest.Event("orders"))[0].Row.ID
	failed := env.Write(meshtest.Event("orders"))[0].Row.ID
	<-started
	<-started
	if _, err := op.Skip(t.Context(), replayed, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Replay(t.Context(), replayed, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Fail(t.Context(), failed, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(replayed, outbox.StatusDispatched)
	env.AwaitStatus(failed, outbox.StatusDispatched)
}

// Events that were never published, since nobody takes them: the row alone is there to decide.
func TestUnpublishedEventIsSkippedAndReplayed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	op := fixture.Operator(env, m)
	id := env.Write(fixture.Keyed("nobody"))[0].Row.ID
	if row, err := op.Skip(t.Context(), id, operator.Action{}); err != nil || row.Status != outbox.StatusSkipped {
		t.Fatalf("skip: %+v, %v; want skipped", row, err)
	}
	if row, err := op.Replay(t.Context(), id, operator.Action{}); err != nil || row.Status != outbox.StatusPending {
		t.Fatalf("replay: %+v, %v; want pending", row, err)
	}
	var h fixture.Switchable
	env.Handle(h.On("orders"))
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if row.Generation != 2 || h.Deliveries(id) != 1 {
		t.Errorf("row %+v, %d deliveries; want generation 2 and 1 delivery", row, h.Deliveries(id))
	}
}

func TestOperationsRefuseWhatTheStateTableDoes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	ops := map[string]func(context.Context, string, operator.Action) (store.Row, error){
		"replay": op.Replay, "skip": op.Skip, "fail": op.Fail, "dispatch": op.Dispatch,
	}
	dispatched := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(dispatched, outbox.StatusDispatched)
	pending := env.Write(meshtest.Event("nobody"))[0].Row.ID
	skipped := env.Write(meshtest.Event("nobody"))[0].Row.ID
	if _, err := op.Skip(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ op, id, status string }{
		{"replay", dispatched, "dispatched"}, {"skip", dispatched, "dispatched"}, {"fail", dispatched, "dispatched"}, {"dispatch", dispatched, "dispatched"},
		{"skip", skipped, "skipped"}, {"fail", skipped, "skipped"}, {"dispatch", skipped, "skipped"},
		{"replay", pending, "pending"},
	} {
		_, err := ops[c.op](t.Context(), c.id, operator.Action{})
		var state *operator.StateError
		if !errors.As(err, &state) || state.Op != c.op || state.Status != c.status || state.EventID != c.id {
			t.Errorf("%s of a %s event: %v", c.op, c.status, err)
		}
		if row, _ := env.Row(c.id); row.Status != c.status {
			t.Errorf("%s changed a %s event to %s", c.op, c.status, row.Status)
		}
	}
	if _, err := op.Replay(t.Context(), "00000000-0000-0000-0000-000000000000", operator.Action{}); !errors.Is(err, outbox.ErrNotFound) {
		t.Errorf("unknown event: %v", err)
	}
}

// An operator's process dies after the record and before the row: the relay lets the row follow.
func TestRowFollowsTheRecordOfAnOperatorThatCrashed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("down")))
	m, _ := env.Handle(h.On("orders"))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	rec, revision, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id)
	if err != nil || rec == nil {
		t.Fatalf("record %+v, error %v; want a record", rec, err)
	}
	h.Set(nil)
	rec.Generation++
	rec.Status = meshtype.RecordReplaying
	rec.Exhausted = false
	rec.UpdatedAt = time.Now().Add(-time.Minute)
	if err := engine.Of(m).Ledger.Decide(t.Context(), rec, revision); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
}
