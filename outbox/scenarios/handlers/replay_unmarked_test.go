//go:build full

package handlers

import (
	"context"
	"errors"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

// Replays whose rows cannot be marked do not stand before the others, of which one look reads only so many.
//
//test:slow
func TestReplaysPassThoseThatAreNotMarkedYet(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	var h fixture.Switchable
	h.Set(errors.New("down"))
	m, _ := env.Handle(h.On("orders"))
	const each, n = 10, 25
	targets := failMany(t, env, "orders", n)
	stopRelay()
	h.Set(nil)
	if got := replayed(fixture.Operator(env, m).ReplayMany(t.Context(), targets, operator.Action{})); got != n {
		t.Fatalf("%d of %d are replayed", got, n)
	}
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if tag, err := tx.Exec(t.Context(), `select from mesh.outbox where tracked_status = 'replay' order by seq limit $1 for update`, each); err != nil || tag.RowsAffected() != each {
		t.Fatalf("locking the replays: %s, %v; want all of them locked", tag, err)
	}
	env.Relay(outbox.RelayConfig{BatchSize: each})
	env.AwaitCount(outbox.StatusDispatched, n-each)
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, n)
	for _, target := range targets {
		if got := h.Deliveries(target.ID); got != 2 {
			t.Errorf("event %s was handled %d times", target.ID, got)
		}
	}
}
