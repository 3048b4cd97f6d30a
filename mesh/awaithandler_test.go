//go:build full

package mesh_test

import (
	"fmt"
	"testing"

	"jetmesh/mesh"
)

// The event returns only after the whole of a short wait, which must not begin the wait anew.
func TestShortAwaitHandlerExpires(t *testing.T) {
	t.Parallel()
	for _, inOrder := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", inOrder), func(t *testing.T) {
			t.Parallel()
			e := start(t)
			_, fn := script()
			sub := orders(fn)
			sub.AwaitHandler = soon
			sub.MaxAttempts = 1
			sub.Unordered = !inOrder
			e.handle(sub)
			ev := e.event("orders")
			// Without a row, NATS redelivers it.
			ev.Type = "order.unknown"
			ev.Source = ""
			e.publish(ev)
			if rec := e.awaitRecord("orders", ev.ID, 1); rec.ErrorCode != mesh.CodeNoHandler || !rec.Exhausted {
				t.Errorf("record: %+v", rec)
			}
		})
	}
}
