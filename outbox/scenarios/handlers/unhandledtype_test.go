//go:build full

package handlers

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// As in a rolling deploy: a process that lacks a handler costs an event no attempt, whether another process has one already or gets one later.
func TestEventWaitsForAProcessThatHandlesItsType(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		process := func(eventType string) {
			env.Handle(mesh.Handle(mesh.RawRoute("orders", eventType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if d.Type != eventType {
					t.Errorf("the handler of %s got %s", eventType, d.Type)
				}
				return nil
			}))
		}
		process("order.created")
		later := meshtest.Event("orders")
		later.Type = "order.shipped"
		early := env.Write(later)[0].Row.ID
		meshtest.Await(t, "the event to wait for a handler", func() bool {
			row, _ := env.Row(early)
			return row.ErrorCode == mesh.CodeNoHandler
		})
		process("order.shipped")
		events := []mesh.Event{later, meshtest.Event("orders"), later, meshtest.Event("orders"), later, meshtest.Event("orders")}
		ids := []string{early}
		for _, w := range env.Write(events...) {
			ids = append(ids, w.Row.ID)
		}
		for _, id := range ids {
			if row := env.AwaitStatus(id, outbox.StatusDispatched); row.RetryCount != 0 {
				t.Errorf("an event of type %s has %d failed attempts", row.Type, row.RetryCount)
			}
		}
	})
}
