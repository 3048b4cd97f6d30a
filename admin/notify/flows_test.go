//go:build full

package notify_test

import (
	"testing"

	"jetmesh/admin/notify"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestDeadFlowOpensAnIncident(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	hook, c := newReceiver(t, nil), new(clock)
	env.Relay(outbox.RelayConfig{})
	shop := flowshop.Open(t, env)
	id := shop.Dead("O-1")
	n, _ := start(t, notify.Config{Mesh: meshOn(t, env.NC), DB: env.Pool, HTTP: httpClient(t), ConsoleURL: console, Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Name: "on-call", Source: notify.SourceSagaDead, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	contains(t, awaitAlert(t, n, c, hook, "ship-order has 1 dead flow"), "order O-1: consumer depot refused", "/flows?name=ship-order&state=dead")
	must(flowstore.Store{DB: env.Pool}.Act(t.Context(), id, flowstore.Action{Name: flowstate.ActionResolve}))
	awaitAlert(t, n, c, hook, "Resolved: ship-order has no dead flows")

	id = shop.Flagged("O-2")
	awaitAlert(t, n, c, hook, "ship-order has 1 flagged flow")
	must(flowstore.Store{DB: env.Pool}.Act(t.Context(), id, flowstore.Action{Name: flowstate.ActionResolve}))
	awaitAlert(t, n, c, hook, "Resolved: ship-order has no flagged flows")
}
