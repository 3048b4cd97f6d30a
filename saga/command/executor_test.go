//go:build full

package command_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// The contract's drill: the handler fails once, the command is failed; it is replayed, pending again; the handler recovers,
// and the command succeeds with its history kept.
func TestFailedCommandIsReplayedAndSucceeds(t *testing.T) {
	t.Parallel()
	e := start(t)
	type refunded struct{ Cents int }
	var recovered atomic.Bool
	handler := command.On("payment", "payment.refund", func(ctx context.Context, d command.Delivery[refunded]) error {
		if d.Data.Cents != 1200 || d.IdempotencyKey != "refund-1" || mesh.TraceID(ctx) != "trace-1" {
			t.Errorf("delivered %+v, want 1200 cents, key refund-1 and trace trace-1", d)
		}
		if !recovered.Load() {
			return errors.New("the bank is closed")
		}
		return nil
	})
	_, stop := e.execute(never(), handler)
	c := keyed("refund-1")
	c.TraceID = "trace-1"
	c = e.enqueue(c)
	failed := e.awaitStatus(c.ID, command.StatusFailed)
	if failed.RetryCount != 1 || failed.Exhausted || failed.NextRetryAt.IsZero() || failed.ErrorCode != mesh.CodeError || failed.ErrorMessage != "the bank is closed" ||
		failed.LockedBy != "" || len(failed.Attempts) != 1 || failed.Attempts[0].ErrorCode != mesh.CodeError || failed.Attempts[0].Instance == "" || failed.Attempts[0].StartedAt.IsZero() {
		t.Errorf("got %+v, want an unlocked command with one recorded handler error and a planned retry", failed)
	}
	stop()
	replayed, _, err := e.Replay(t.Context(), c.ID, command.Action{By: "ada", Reason: "the bank is open"})
	if err != nil || replayed.Status != command.StatusPending || replayed.RetryCount != 1 || !replayed.NextRetryAt.IsZero() || replayed.DecidedBy != "ada" || replayed.Reason != "the bank is open" {
		t.Fatalf("Replay = %+v, %v; want a pending command with one failure, no retry time, and ada's reason", replayed, err)
	}
	recovered.Store(true)
	e.execute(never(), handler)
	done := e.awaitStatus(c.ID, command.StatusSucceeded)
	if done.RetryCount != 1 || done.ErrorCode != "" || done.SettledAt.IsZero() || len(done.Attempts) != 2 ||
		done.Attempts[0].ErrorCode != mesh.CodeError || done.Attempts[1].ErrorCode != "" || done.Attempts[1].Number != 2 {
		t.Errorf("got %+v, want a settled command with a failed and then a successful attempt", done)
	}
}

type codeError struct{ error }

func (codeError) ErrorCode() string { return "bank_closed" }

// Whatever a handler does is an outcome.
func TestWhateverAHandlerDoesIsAnOutcome(t *testing.T) {
	t.Parallel()
	e := start(t)
	hang := make(chan struct{})
	t.Cleanup(func() { close(hang) })
	handle := func(ctx context.Context, d command.Delivery[does]) error {
		switch d.Data.Do {
		case "error":
			return codeError{errors.New("closed")}
		case "permanent":
			return mesh.Permanent(errors.New("no such account"))
		case "retry after":
			return mesh.RetryAfter(5*time.Hour, errors.New("closed until five"))
		case "panic":
			panic("oh")
		case "timeout":
			<-ctx.Done()
			return ctx.Err()
		case "hang":
			<-hang
		case "exit":
			runtime.Goexit()
		}
		return nil
	}
	impatient := never()
	impatient.AwaitHandler = mesh.Off
	x, _ := e.execute(impatient, command.On("payment", "payment.refund", handle))
	// The short timeout is for those alone that run into it: after a stall any other failure would count as a timeout.
	cfg := never()
	cfg.Timeout = 300 * time.Millisecond
	hasty, _ := e.execute(cfg, command.On("hasty", "payment.refund", handle))
	timeout, hanging := doing("timeout"), doing("hang")
	timeout.Consumer = "hasty"
	hanging.Consumer = "hasty"
	unknown := refund()
	unknown.Type = "payment.unknown"
	undecodable := refund()
	undecodable.Payload = []byte(`{"do": 7}`)
	once := doing("error")
	once.MaxRetries = mesh.NoRetries
	for name, c := range map[string]struct {
		cmd       command.Command
		code      string
		exhausted bool
	}{
		"error":        {doing("error"), "bank_closed", false},
		"last error":   {once, "bank_closed", true},
		"permanent":    {doing("permanent"), mesh.CodeError, true},
		"retry after":  {doing("retry after"), mesh.CodeError, false},
		"panic":        {doing("panic"), mesh.CodePanic, false},
		"timeout":      {timeout, mesh.CodeTimeout, false},
		"hang":         {hanging, mesh.CodeTimeout, false},
		"exit":         {doing("exit"), mesh.CodePanic, false},
		"undecodable":  {undecodable, mesh.CodeUndecodable, true},
		"unknown type": {unknown, mesh.CodeNoHandler, false},
	} {
		id := e.enqueue(c.cmd).ID
		got := e.awaitStatus(id, command.StatusFailed)
		if got.ErrorCode != c.code || got.Exhausted != c.exhausted || got.RetryCount != 1 || got.NextRetryAt.IsZero() != c.exhausted || len(got.Attempts) != 1 || got.Attempts[0].ErrorCode != c.code {
			t.Errorf("%s: got %+v, want one failed attempt with code %s, exhausted %t", name, got, c.code, c.exhausted)
		}
		if wait := got.NextRetryAt.Sub(got.UpdatedAt); name == "retry after" && wait != 5*time.Hour {
			t.Errorf("the next attempt in %s", wait)
		}
	}
	ok := e.enqueue(doing("ok"))
	e.awaitStatus(ok.ID, command.StatusSucceeded)
	promtest.Await(t, x.Collector(), map[string]float64{
		`jetmesh_command_outcomes_total{command_type="payment.refund",consumer="payment",outcome="succeeded"}`: 1,
		`jetmesh_command_outcomes_total{command_type="payment.refund",consumer="payment",outcome="failed"}`:    4,
		`jetmesh_command_outcomes_total{command_type="payment.refund",consumer="payment",outcome="exhausted"}`: 3,
		`jetmesh_command_outcomes_total{command_type="(none)",consumer="payment",outcome="failed"}`:            1,
		`jetmesh_commands_running{command_type="payment.refund",consumer="payment"}`:                           0,
		`jetmesh_command_duration_seconds{command_type="payment.refund",consumer="payment"}`:                   8,
	})
	promtest.Await(t, hasty.Collector(), map[string]float64{
		`jetmesh_command_outcomes_total{command_type="payment.refund",consumer="hasty",outcome="failed"}`: 2,
		`jetmesh_commands_running{command_type="payment.refund",consumer="hasty"}`:                        1,
		`jetmesh_command_duration_seconds{command_type="payment.refund",consumer="hasty"}`:                1,
	})
}

// A consumer without any executor is not drained: its commands wait. Once it has one they are executed, also those whose hints
// are gone with their stream.
func TestCommandsWaitForAnExecutor(t *testing.T) {
	t.Parallel()
	e := start(t)
	other := refund()
	other.Consumer = "shipping"
	waiting := e.enqueue(other).ID
	_, stop := e.execute(quick(), command.OnRaw("payment", mesh.AnyType, nothing))
	e.awaitStatus(e.enqueue(refund()).ID, command.StatusSucceeded)
	if got := e.get(waiting); got.Status != command.StatusPending || got.RetryCount != 0 || got.Epoch != 0 {
		t.Errorf("of a consumer without executor: %+v", got)
	}
	stop()
	later := e.enqueue(refund()).ID
	e.purgeHints()
	e.execute(quick(), command.OnRaw("payment", mesh.AnyType, nothing), command.OnRaw("shipping", mesh.AnyType, nothing))
	e.awaitStatus(waiting, command.StatusSucceeded)
	e.awaitStatus(later, command.StatusSucceeded)
}

// The stream of hints may be lost with its durables while executors work.
//
//test:race
func TestLostStreamOfHintsLosesNoCommand(t *testing.T) {
	t.Parallel()
	e := start(t)
	_, m := e.mesh(mesh.Config{CreateStreams: true, Topology: meshtest.Topology})
	release := make(chan struct{})
	e.executeOn(m, quick(), command.OnRaw("payment", mesh.AnyType, func(ctx context.Context, _ command.Delivery[[]byte]) error {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return ctx.Err()
	}))
	ids := []string{e.enqueue(refund()).ID}
	e.awaitStatus(ids[0], command.StatusRunning)
	for range 30 { // more than run at once
		ids = append(ids, e.enqueue(refund()).ID)
	}
	if err := e.m.JetStream().DeleteStream(t.Context(), e.m.Names.CommandsStream()); err != nil {
		t.Fatal(err)
	}
	close(release)
	for _, id := range ids {
		if got := e.awaitStatus(id, command.StatusSucceeded); got.RetryCount != 0 {
			t.Errorf("got %+v, want no failures", got)
		}
	}
}

// A decision about a running command ends its handler, whose result is dropped. A handler that has settled before wins.
func TestDecisionFencesARunningHandler(t *testing.T) {
	t.Parallel()
	e := start(t)
	began, fenced := make(chan struct{}, 10), make(chan error, 10)
	e.execute(quick(), command.On("payment", "payment.refund", func(ctx context.Context, d command.Delivery[does]) error {
		if d.Data.Do != "wait" || d.RetryCount > 0 {
			return nil
		}
		began <- struct{}{}
		<-ctx.Done()
		fenced <- context.Cause(ctx)
		return nil
	}))
	for _, op := range operations {
		if !op.from[command.StatusRunning] {
			continue
		}
		id := e.enqueue(doing("wait")).ID
		<-began // the claim is stored before the executor listens for decisions about it
		running := e.awaitStatus(id, command.StatusRunning)
		action := command.Action{ErrorMessage: "by hand"}
		decided, revision, err := op.do(e.Commands, t.Context(), id, action)
		if err != nil || decided.Epoch <= running.Epoch {
			t.Fatalf("%s: got %+v, %v; want an epoch above %d", op.name, decided, err, running.Epoch)
		}
		if err := <-fenced; !errors.Is(err, command.ErrFenced) {
			t.Errorf("%s: the handler's context ended by %v", op.name, err)
		}
		if op.to == command.StatusSucceeded {
			e.awaitStatus(e.enqueue(doing("ok")).ID, command.StatusSucceeded)
			if _, now, err := e.Get(t.Context(), id); err != nil || now != revision {
				t.Errorf("the document was written again: %v", err)
			}
		} else if got := e.await(id, "executed again", func(c *command.Command) bool { return c.Epoch > decided.Epoch }); got.RetryCount != 1 {
			t.Errorf("%s: got %+v, want one failure", op.name, got)
		}
	}
}

// A skip that meets a handler at its end, and a mark that meets a claim: one of them wins, and nothing is skipped that succeeded.
//
//test:race
func TestDecisionsMeetExecutors(t *testing.T) {
	t.Parallel()
	e := start(t)
	applied := make(chan string, 1000)
	e.execute(quick(), command.OnRaw("payment", mesh.AnyType, func(_ context.Context, d command.Delivery[[]byte]) error {
		applied <- d.ID
		return nil
	}))
	for i := range 40 {
		id := e.enqueue(refund()).ID
		op := operations[[]int{4, 1, 2}[i%3]] // skip, succeed, fail
		_, _, err := op.do(e.Commands, t.Context(), id, command.Action{By: "ada"})
		refused := (*command.StateError)(nil)
		switch {
		case err == nil && op.name == "skip":
			if got := e.get(id); got.Status != command.StatusSkipped {
				t.Errorf("got %+v, want the command to stay skipped", got)
			}
		case err == nil && op.name == "succeed":
			if got := e.get(id); got.Status != command.StatusSucceeded || got.DecidedBy != "ada" {
				t.Errorf("got %+v, want it succeeded by ada's decision", got)
			}
		case err == nil:
			if got := e.awaitStatus(id, command.StatusSucceeded); got.RetryCount != 1 {
				t.Errorf("failed by hand: %+v", got)
			}
		case !errors.As(err, &refused):
			t.Errorf("%s: got %v, want a StateError", op.name, err)
		default:
			if got := e.awaitStatus(id, command.StatusSucceeded); got.RetryCount != 0 || got.DecidedBy != "" {
				t.Errorf("%s came too late: %+v", op.name, got)
			}
		}
	}
}

// A handler that is cut off at the end of its process counts no attempt, and its command is pending at once.
func TestHandlerThatIsCutOffCountsNoAttempt(t *testing.T) {
	t.Parallel()
	e := start(t)
	cfg := quick()
	cfg.DrainTimeout = 10 * time.Millisecond
	_, stop := e.execute(cfg, command.OnRaw("payment", mesh.AnyType, func(ctx context.Context, _ command.Delivery[[]byte]) error {
		<-ctx.Done()
		return ctx.Err()
	}))
	id := e.enqueue(refund()).ID
	e.awaitStatus(id, command.StatusRunning)
	stop()
	if got := e.get(id); got.Status != command.StatusPending || got.RetryCount != 0 || len(got.Attempts) != 0 || got.LockedBy != "" {
		t.Errorf("got %+v, want a pending, unlocked command without attempts", got)
	}
	e.execute(quick(), command.OnRaw("payment", mesh.AnyType, nothing))
	if got := e.awaitStatus(id, command.StatusSucceeded); got.RetryCount != 0 {
		t.Errorf("got %+v, want no failures", got)
	}
}

// A handler that runs longer than a lease keeps its claim.
//
//test:race
func TestLeaseOfALongHandlerIsExtended(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		cfg := quick()
		cfg.ClaimTimeout = time.Second
		release := make(chan struct{})
		handler := command.OnRaw("payment", mesh.AnyType, func(ctx context.Context, _ command.Delivery[[]byte]) error {
			select {
			case <-release:
			case <-ctx.Done():
			}
			return ctx.Err()
		})
		e.execute(cfg, handler)
		id := e.enqueue(refund()).ID
		first := e.awaitStatus(id, command.StatusRunning)
		e.execute(cfg, handler)
		// Whether the process was quick enough to extend in time is the machine's matter, that it does is not.
		e.await(id, "extended", func(c *command.Command) bool { return c.LeaseUntil.After(first.LeaseUntil) })
		close(release)
		got := e.awaitStatus(id, command.StatusSucceeded)
		if got.RetryCount != len(got.Attempts)-1 {
			t.Errorf("got %+v, want every attempt but the last counted as a failure", got)
		}
	})
}

// What is wrong with an executor is reported at its start, all at once.
func TestWrongExecutorIsReported(t *testing.T) {
	t.Parallel()
	e := start(t)
	for _, c := range []struct {
		cfg      command.ExecutorConfig
		handlers []command.Handler
		fields   []string
	}{
		{command.ExecutorConfig{}, nil, []string{"handler"}},
		{command.ExecutorConfig{Concurrency: -1, Timeout: -1, ClaimTimeout: 1, AckWait: 1, SweepInterval: 1, DrainTimeout: -1, Retention: 1, Backoff: mesh.Backoff{Base: -1}},
			[]command.Handler{command.OnRaw("no consumer", "no type", nil)},
			[]string{"claimTimeout", "retention", "concurrency", "timeout", "ackWait", "sweepInterval", "drainTimeout", "backoff", "consumer", "commandType", "handler"}},
		{command.ExecutorConfig{}, []command.Handler{command.OnRaw("a", "b", nothing), command.OnRaw("a", "b", nothing)}, []string{"handler"}},
	} {
		x := command.NewExecutor(e.m, c.cfg)
		x.Handle(c.handlers...)
		err := x.Run(t.Context())
		if got := fields(err); !slices.Equal(got, c.fields) {
			t.Errorf("invalid fields are %v (%v), want %v", got, err, c.fields)
		}
	}
}
