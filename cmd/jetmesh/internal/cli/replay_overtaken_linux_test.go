//go:build full

package cli

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestReplayCountsOvertakenEventsAndLeavesThemOut(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	var mended atomic.Bool
	handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Type == "order.moved" && !mended.Load() {
			return mesh.Permanent(errors.New("a bug"))
		}
		return nil
	}
	ordered := mesh.Handle(mesh.RawRoute("view", mesh.AnyType), handle)
	o.Handle(ordered, meshtest.Unordered(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), handle)))
	write := func(consumer, eventType, aggregateType, aggregateID, status string) string {
		e := meshtest.Event(consumer)
		e.Type, e.AggregateType, e.AggregateID = eventType, aggregateType, aggregateID
		return o.AwaitStatus(o.Write(e)[0].Row.ID, status).ID
	}
	overtaken := write("view", "order.moved", "order", "1", outbox.StatusFailed)
	// As if it had been exhausted before its subscriber became ordered.
	if _, err := o.Pool.Exec(t.Context(), `update mesh.outbox set passed_in = generation where id = $1`, overtaken); err != nil {
		t.Fatal(err)
	}
	write("view", "order.cancelled", "order", "1", outbox.StatusDispatched)
	write("view", "order.placed", "order", "2", outbox.StatusDispatched)
	latest := write("view", "order.moved", "order", "2", outbox.StatusFailed)
	write("view", "invoice.sent", "invoice", "2", outbox.StatusDispatched)
	unordered := write("mail", "order.moved", "order", "2", outbox.StatusFailed)
	write("mail", "order.cancelled", "order", "2", outbox.StatusDispatched)
	mended.Store(true)

	for _, line := range []string{"events replay --type order.moved --dry-run", "dead replay --type order.moved --dry-run"} {
		var p client.BatchPreview
		meshtest.Await(t, "the failures to be listed", func() bool {
			p = answers[client.BatchPreview](o, exitOK, line)[0]
			return p.Count == 3
		})
		rest := answers[client.BatchPreview](o, exitOK, line+" --leave-out-overtaken")[0]
		if p.Overtaken != 1 || rest.Count != 2 || rest.Overtaken != 0 {
			t.Errorf("%s: %+v, and without the overtaken %+v", line, p, rest)
		}
	}
	o.expect(exitOK, "1 event was overtaken", "", "events replay --dry-run "+overtaken)
	o.expect(exitOK, "add --leave-out-overtaken", "", "events replay --subscriber view --all-outboxes --dry-run")
	o.expect(exitOK, "0 replayed", "", "events replay --yes --leave-out-overtaken "+overtaken)

	p := atTerminal(t, "events", "replay", "--type", "order.moved")
	p.sees("1 event was overtaken")
	p.sees("Replay 3 events? [y/N, or l to leave out the overtaken] ")
	p.types("l\n")
	p.ends(exitOK, "2 replayed, 0 refused", "")
	o.AwaitStatus(latest, outbox.StatusDispatched)
	o.AwaitStatus(unordered, outbox.StatusDispatched)

	p = atTerminal(t, "events", "replay", "--type", "order.moved")
	p.sees("Replay 1 event? [y/N, or l")
	p.types("y\n")
	p.ends(exitOK, "1 replayed, 0 refused", "")
	o.AwaitStatus(overtaken, outbox.StatusDispatched)
}
