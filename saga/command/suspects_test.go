//go:build full

package command_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A process dies when its connection closes: its executor can store nothing more.
func TestCommandThatKillsItsProcessExhaustsNoOther(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		killer := e.enqueue(doing("kill")).ID
		var innocent []string
		for _, consumer := range []string{"payment", "payment", "payment", "stock", "stock"} {
			c := doing("slow")
			c.Consumer = consumer
			c.MaxAttempts = 2
			innocent = append(innocent, e.enqueue(c).ID)
		}
		for range 6 {
			nc, m := e.mesh(mesh.Config{})
			handle := func(_ context.Context, d command.Delivery[does]) error {
				time.Sleep(time.Second)
				if d.Data.Do == "kill" {
					nc.Close()
				}
				time.Sleep(time.Second)
				return nil
			}
			x := command.NewExecutor(m, command.ExecutorConfig{ClaimTimeout: 30 * time.Second})
			x.Handle(command.On("payment", "payment.refund", handle), command.On("stock", "payment.refund", handle))
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			_ = x.Run(ctx) // it fails if the process dies
			cancel()
		}
		if got := e.get(killer); !got.Exhausted || got.ErrorCode != mesh.CodeCrashLoop {
			t.Errorf("got %+v, want it exhausted with crash_loop", got)
		}
		for _, id := range innocent {
			if got := e.get(id); got.Status != command.StatusSucceeded || got.RetryCount != 1 {
				t.Errorf("an innocent command is %s after %d failures, want succeeded after 1", got.Status, got.RetryCount)
			}
		}
	})
}

func TestWaitingSuspectsHoldNoSlotAndNoClaim(t *testing.T) {
	t.Parallel()
	e := start(t)
	var suspects []string
	for range 4 {
		id := e.enqueue(doing("wait")).ID
		if _, _, err := e.Running(t.Context(), id, command.Action{}); err != nil {
			t.Fatal(err)
		}
		e.endLease(id)
		suspects = append(suspects, id)
	}
	var started atomic.Int32
	cfg := quick()
	cfg.Concurrency = 2
	cfg.DrainTimeout = time.Millisecond
	_, stop := e.execute(cfg, command.On("payment", "payment.refund", func(ctx context.Context, d command.Delivery[does]) error {
		if d.Data.Do == "wait" {
			started.Add(1)
			<-ctx.Done()
		}
		return ctx.Err()
	}))
	meshtest.Await(t, "a suspect to run", func() bool { return started.Load() > 0 })
	e.awaitStatus(e.enqueue(doing("ok")).ID, command.StatusSucceeded)
	stop()
	if n := started.Load(); n != 1 {
		t.Errorf("%d suspects ran, want 1", n)
	}

	e.execute(quick(), command.OnRaw("payment", "payment.refund", nothing))
	for _, id := range suspects {
		if got := e.awaitStatus(id, command.StatusSucceeded); got.RetryCount != 1 {
			t.Errorf("got %+v, want only the failure of the lost claim", got)
		}
	}
}
