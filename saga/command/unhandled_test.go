//go:build full

package command_test

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func TestCommandWaitsForItsHandlerDuringADeploy(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		once := func(commandType string) string {
			c := refund()
			c.Type = commandType
			c.MaxAttempts = 1
			return e.enqueue(c).ID
		}
		added, misspelt := once("payment.void"), once("payment.viod")
		time.Sleep(20 * time.Minute) // no executor runs, which is no part of the wait
		cfg := command.ExecutorConfig{Concurrency: 1}
		known := command.OnRaw("payment", "payment.refund", nothing)
		e.execute(cfg, known)
		e.awaitStatus(once("payment.refund"), command.StatusSucceeded)

		time.Sleep(6 * time.Minute)
		for _, id := range []string{added, misspelt} {
			if got := e.get(id); got.Status != command.StatusPending || got.RetryCount != 0 {
				t.Fatalf("got %+v, want a pending command without a failure", got)
			}
		}
		if overdue, err := e.Overdue(t.Context()); err != nil || len(overdue) != 2 {
			t.Errorf("got %+v, %v; want both types to be overdue", overdue, err)
		}

		durable, err := e.m.JetStream().Consumer(t.Context(), e.m.Names.CommandsStream(), e.m.Names.ExecutorDurable("payment"))
		if err != nil {
			t.Fatal(err)
		}
		if unacked := durable.CachedInfo().NumAckPending; unacked != 2 {
			t.Errorf("%d hints are unacked, want one for each waiting command", unacked)
		}

		e.execute(cfg, known, command.OnRaw("payment", "payment.void", nothing))
		time.Sleep(15 * time.Minute)
		late := once("payment.void") // the old executor has lacked the type for longer than AwaitHandler
		time.Sleep(5 * time.Minute)
		for _, id := range []string{added, late} {
			if got := e.get(id); got.Status != command.StatusSucceeded || got.RetryCount != 0 {
				t.Errorf("got %+v, want a success without a failure", got)
			}
		}
		if got := e.get(misspelt); !got.Exhausted || got.ErrorCode != mesh.CodeNoHandler {
			t.Errorf("got %+v, want it exhausted with no_handler", got)
		}
	})
}
