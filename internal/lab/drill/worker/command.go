//go:build unix

package main

import (
	"context"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// executor executes the drill's commands. A killed process's claims expire while the drill waits.
func (h *handler) executor(m *mesh.Mesh) *command.Executor {
	x := command.NewExecutor(m, command.ExecutorConfig{
		ClaimTimeout: 5 * time.Second, AckWait: 5 * time.Second, SweepInterval: time.Second, DrainTimeout: 10 * time.Second,
		Backoff: mesh.Backoff{Base: 200 * time.Millisecond, Cap: 2 * time.Second}, Logger: h.log,
	})
	x.Handle(command.OnRaw(workload.Commands, workload.CommandType, h.execute))
	return x
}

// execute is a handler of commands whose effect is its line in the journal.
func (h *handler) execute(ctx context.Context, d command.Delivery[[]byte]) error {
	h.journal.Note(workload.Executing, d.ID, d.Attempt)
	fate := workload.FateOf(workload.Commands, d.ID)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(fate.Work):
	}
	err := fate.Of(d.Attempt)
	if err == nil {
		h.journal.Note(workload.Executed, d.ID, d.Attempt)
	}
	return err
}
