//go:build full

package handlers

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Without an operator it comes when it is due.
func TestPostponedEventsComeAgain(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	const times = 3
	runs := make(chan string, 1000)
	env.Handle(mesh.Handle(mesh.RawRoute("labels", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		runs <- d.ID
		if d.Attempt <= times {
			return mesh.Postpone(10*time.Millisecond, errors.New("not yet"))
		}
		return nil
	}))
	const events = 20
	for range events {
		event := meshtest.Event("labels")
		event.MaxRetries = mesh.NoRetries
		env.Write(event)
	}
	env.AwaitCount(outbox.StatusDispatched, events)
	if n := len(runs); n != events*(times+1) {
		t.Errorf("%d runs, want %d", n, events*(times+1))
	}
}

// A clock that is set back takes the due times with it.
func TestPostponedEventComesInTimeWhenTheClockIsSetBack(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("labels", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 1 {
			return mesh.Postpone(time.Hour, errors.New("not yet"))
		}
		return nil
	}))
	jumped := time.Now()
	due := env.Write(meshtest.Event("labels"))[0].Row.ID
	env.AwaitStatus(due, outbox.StatusFailed)
	exec(t, env, `update mesh.outbox set updated_at = updated_at + interval '1 hour'`) // as by the clock of before
	later := env.Write(meshtest.Event("labels"))[0].Row.ID
	env.AwaitStatus(later, outbox.StatusFailed)
	fixture.SetClockBack(relay, time.Hour, jumped)
	env.AwaitStatus(due, outbox.StatusDispatched)
	if row, _ := env.Row(later); row.Status != outbox.StatusFailed || time.Until(*row.NextRetryAt) < time.Hour/2 {
		t.Errorf("postponed by the clock of now: %s until %s", row.Status, row.NextRetryAt)
	}
}
