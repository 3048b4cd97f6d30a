//go:build full

package command_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func nothing(context.Context, command.Delivery[[]byte]) error { return nil }

type operation struct {
	name string
	do   func(command.Commands, context.Context, string, command.Action) (command.Command, uint64, error)
	from map[string]bool
	to   string
}

var operations = []operation{
	{"running", command.Commands.Running, map[string]bool{command.StatusPending: true, command.StatusFailed: true}, command.StatusRunning},
	{"succeed", command.Commands.Succeed, map[string]bool{command.StatusPending: true, command.StatusRunning: true, command.StatusFailed: true}, command.StatusSucceeded},
	{"fail", command.Commands.Fail, map[string]bool{command.StatusPending: true, command.StatusRunning: true, command.StatusFailed: true}, command.StatusFailed},
	{"replay", command.Commands.Replay, map[string]bool{command.StatusFailed: true, command.StatusSkipped: true}, command.StatusPending},
	{"skip", command.Commands.Skip, map[string]bool{command.StatusPending: true, command.StatusFailed: true}, command.StatusSkipped},
}

// inState makes a command of a status.
func (e *env) inState(status string, maxRetries int) (command.Command, uint64) {
	e.t.Helper()
	c := refund()
	c.MaxRetries = maxRetries
	c = e.enqueue(c)
	for _, op := range operations {
		if op.to == status && status != command.StatusPending {
			if _, _, err := op.do(e.Commands, e.t.Context(), c.ID, command.Action{By: "ada"}); err != nil {
				e.t.Fatal(err)
			}
		}
	}
	c, revision, err := e.Get(e.t.Context(), c.ID)
	if err != nil || c.Status != status {
		e.t.Fatalf("got %+v, %v; want status %s", c, err, status)
	}
	return c, revision
}

// Every operation from every state, as the table has it; what it refuses changes nothing.
func TestStateTable(t *testing.T) {
	t.Parallel()
	e := start(t)
	ctx := t.Context()
	for _, status := range []string{command.StatusPending, command.StatusRunning, command.StatusFailed, "exhausted", command.StatusSucceeded, command.StatusSkipped} {
		for _, op := range operations {
			is, budget := status, 0
			if status == "exhausted" {
				is = command.StatusFailed
				budget = mesh.NoRetries
			}
			before, revision := e.inState(is, budget)
			if before.Exhausted != (status == "exhausted") {
				t.Errorf("%s: got %+v, want Exhausted only in the case exhausted", status, before)
			}
			after, now, err := op.do(e.Commands, ctx, before.ID, command.Action{By: "grace", Reason: "because"})
			stored, storedRevision, getErr := e.Get(ctx, before.ID)
			if getErr != nil {
				t.Fatal(getErr)
			}
			if diff := cmp.Diff(stored, after); diff != "" || now != storedRevision {
				t.Errorf("%s %s: (-stored +returned)\n%s", op.name, status, diff)
			}
			if !op.from[is] {
				refused := (*command.StateError)(nil)
				if !errors.As(err, &refused) || *refused != (command.StateError{Op: op.name, CommandID: before.ID, Status: is}) || now != revision {
					t.Errorf("%s %s: got %+v, %v; want a StateError and no write", op.name, status, after, err)
				}
				continue
			}
			retries := before.RetryCount
			if op.name == "fail" {
				retries++
			}
			settled := op.to == command.StatusSucceeded || op.to == command.StatusSkipped
			if err != nil || after.Status != op.to || after.Epoch != before.Epoch+1 || after.RetryCount != retries || after.DecidedBy != "grace" || after.Reason != "because" ||
				after.SettledAt.IsZero() == settled || after.ExpiresAt.IsZero() == settled || (after.LockedBy != "") != (op.to == command.StatusRunning) {
				t.Errorf("%s %s: got %+v, %v; want grace's decision stored with status %s, the next epoch and %d failures", op.name, status, after, err, op.to, retries)
			}
			if op.name == "fail" && (after.ErrorCode != "operator" || after.NextRetryAt.IsZero() != after.Exhausted || after.Exhausted != (status == "exhausted")) {
				t.Errorf("%s %s: got %+v, want code operator, and a retry unless it was exhausted", op.name, status, after)
			}
		}
	}
	for _, op := range operations {
		if _, _, err := op.do(e.Commands, ctx, command.CommandID("unknown"), command.Action{}); !errors.Is(err, command.ErrNotFound) {
			t.Errorf("%s of an unknown command: %v", op.name, err)
		}
		if _, _, err := op.do(e.Commands, ctx, "no.id > *", command.Action{}); !errors.Is(err, command.ErrNotFound) {
			t.Errorf("%s of no id: %v", op.name, err)
		}
	}
}

// A decision about a revision that is not the present one any more is none.
func TestDecisionIsAboutARevision(t *testing.T) {
	t.Parallel()
	e := start(t)
	c, seen := e.inState(command.StatusPending, 0)
	failed, revision, err := e.Fail(t.Context(), c.ID, command.Action{Revision: seen, ErrorCode: "bank_closed", ErrorMessage: "until Monday"})
	if err != nil || failed.ErrorCode != "bank_closed" || failed.ErrorMessage != "until Monday" {
		t.Fatalf("Fail = %+v, %v; want the given code and message", failed, err)
	}
	for _, op := range operations {
		now, at, err := op.do(e.Commands, t.Context(), c.ID, command.Action{Revision: seen})
		if !errors.Is(err, command.ErrConflict) || at != revision || now.Status != command.StatusFailed {
			t.Errorf("%s: got %+v, %v; want ErrConflict with the current command and revision", op.name, now, err)
		}
	}
	if _, _, err := e.Skip(t.Context(), c.ID, command.Action{Revision: revision}); err != nil {
		t.Error(err)
	}
	field := (*mesh.FieldError)(nil)
	if _, _, err := e.Fail(t.Context(), c.ID, command.Action{ErrorCode: "no code"}); !errors.As(err, &field) || field.Field != "errorCode" {
		t.Errorf("got %v, want a FieldError for errorCode", err)
	}
}

// A reset gives a fresh budget and keeps the count; without it an exhausted command gets one more attempt.
func TestReplayOfAnExhaustedCommand(t *testing.T) {
	t.Parallel()
	e := start(t)
	c := refund()
	c.MaxRetries = 2
	e.execute(quick(), command.OnRaw("payment", "payment.refund", func(context.Context, command.Delivery[[]byte]) error { return errors.New("never") }))
	id := e.enqueue(c).ID
	for _, step := range []struct {
		reset   bool
		retries int
	}{{false, 2}, {false, 3}, {true, 5}} {
		if step.retries > 2 {
			if _, _, err := e.Replay(t.Context(), id, command.Action{ResetRetries: step.reset}); err != nil {
				t.Fatal(err)
			}
		}
		got := e.await(id, "exhausted", func(c *command.Command) bool { return c.Exhausted })
		if got.RetryCount != step.retries || len(got.Attempts) != step.retries || !got.NextRetryAt.IsZero() {
			t.Errorf("after %d failures: got %+v, want as many attempts and no planned retry", step.retries, got)
		}
	}
}

// Of operators that meet, one wins, and the others are told what they met.
func TestOfOperatorsThatMeetOneWins(t *testing.T) {
	t.Parallel()
	e := start(t)
	for range 5 {
		c, _ := e.inState(command.StatusFailed, 0)
		var all sync.WaitGroup
		errs := make([]error, 4)
		for i := range errs {
			all.Go(func() { _, _, errs[i] = e.Replay(t.Context(), c.ID, command.Action{}) })
		}
		all.Wait()
		won := 0
		for _, err := range errs {
			refused := (*command.StateError)(nil)
			switch {
			case err == nil:
				won++
			case !errors.As(err, &refused) || refused.Status != command.StatusPending:
				t.Errorf("got %v, want a StateError for a pending command", err)
			}
		}
		if got := e.get(c.ID); won != 1 || got.Epoch != c.Epoch+1 {
			t.Errorf("%d replays won and left %+v, want one winner and the next epoch", won, got)
		}
	}
}
