//go:build full

package outboxtest_test

import (
	"testing"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestTapPassesOverOtherTypesAsInProduction(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", "placed"), succeed)))
	env.Write(mesh.Event{Consumer: "orders", Type: "paid"})
	env.Settle()
	env.RequireDeadLetters(0, "audit")
}
