//go:build full

package command_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// The bridge may be killed after it has stored the command, its event be delivered again, be replayed, or come after the command
// was enqueued otherwise, and is done: there is one command, executed once.
func TestBridgeIsIdempotent(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	executed := make(chan string, 100)
	_, m := e.mesh(mesh.Config{})
	m.Handle(command.Bridge(e.Commands)) // m never runs, so the only bridge is the child's
	e.executeOn(m, quick(), command.OnRaw("payment", mesh.AnyType, func(_ context.Context, d command.Delivery[[]byte]) error {
		executed <- d.ID
		return nil
	}))
	skipped := e.enqueueTx(db, keyed("skipped")).Command.ID
	op := operator.Operator{DB: db.Pool, Mesh: e.m}
	if _, err := op.Skip(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	earlier := e.enqueue(keyed("earlier"))
	e.awaitStatus(earlier.ID, command.StatusSucceeded)
	_, revision, err := e.Get(t.Context(), earlier.ID)
	if err != nil {
		t.Fatal(err)
	}
	killed := e.enqueueTx(db, keyed("killed")).Command.ID
	p := e.child(childSpec{Bridge: true, Point: "stored", Hit: 1})
	p.awaitKilled()
	p.spec.Point = ""
	p.start()
	if row := db.AwaitStatus(killed, outbox.StatusDispatched); row.RetryCount != 0 {
		t.Errorf("got %+v, want no failures", row)
	}
	e.awaitCommand(killed)
	other := keyed("earlier")
	other.AggregateID = earlier.AggregateID
	other.Payload = []byte(`{"cents": 1}`)
	e.enqueueTx(db, other)
	db.AwaitStatus(earlier.ID, outbox.StatusDispatched)
	meshtest.Await(t, "a warning of the key with another payload", func() bool { // it comes through a pipe
		return strings.Contains(p.logged(), "a command written in a transaction reuses another command's key")
	})
	if _, now, err := e.Get(t.Context(), earlier.ID); err != nil || now != revision {
		t.Errorf("the earlier command was written again: %v", err)
	}
	if _, _, err := e.Get(t.Context(), skipped); !errors.Is(err, command.ErrNotFound) {
		t.Errorf("command of a skipped row: got %v, want ErrNotFound", err)
	}
	if _, err := op.Replay(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	e.awaitCommand(skipped)
	db.AwaitStatus(skipped, outbox.StatusDispatched)
	close(executed)
	counts := map[string]int{}
	for id := range executed {
		counts[id]++
	}
	if len(counts) != 3 || counts[killed] != 1 || counts[earlier.ID] != 1 || counts[skipped] != 1 {
		t.Errorf("executed %v, want three commands once each", counts)
	}
}
