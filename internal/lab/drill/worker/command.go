//go:build unix

package main

import (
	"context"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// executor returns the executor of the drill's commands. Its timeouts are short, so that a killed process's claims
// expire during the drill.
func (h *handler) executor(m *mesh.Mesh) *command.Executor {
	x := command.NewExecutor(m, command.ExecutorConfig{
		ClaimTimeout: 5 * time.Second, AckWait: 5 * time.Second, SweepInterval: time.Second, DrainTimeout: 10 * time.Second,
		Backoff: mesh.Backoff{Base: 200 * time.Millisecond, Cap: 2 * time.Second}, Logger: h.log,
	})
	x.Handle(command.OnRaw(workload.Commands, workload.CommandType, h.execute))
	return x
}

// execute handles a command. Its only effect is the journal entries.
func (h *handler) execute(ctx context.Context, d command.Delivery[[]byte]) error {
	h.journal.Append(workload.Executing, d.ID, d.Attempt)
	fate := workload.FateOf(workload.Commands, d.ID)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(fate.Work):
	}
	err := fate.Result(d.Attempt)
	if err == nil {
		h.journal.Append(workload.Executed, d.ID, d.Attempt)
	}
	return err
}
