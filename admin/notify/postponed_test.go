//go:build full

package notify_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestPostponedEventKeepsNoIncidentOpen(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "unpaid" {
			return mesh.Postpone(24*time.Hour, errors.New("not paid yet"))
		}
		return mesh.Permanent(errors.New("no address"))
	}))
	unpaid := meshtest.Event("shipping")
	unpaid.AggregateID = "unpaid"
	broken := env.Write(meshtest.Event("shipping"), unpaid)[0].Row.ID
	env.AwaitCount(outbox.StatusFailed, 2)
	m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), ConsoleURL: console, Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	awaitAlert(t, n, c, hook, "1 event exhausted in shipping")
	must(operator.Operator{DB: env.Pool, Mesh: m}.Skip(t.Context(), broken, operator.Action{}))
	skippedAt := c.now()
	awaitAlert(t, n, c, hook, "Resolved")
	alerts := hook.alerts()
	if open := alerts[len(alerts)-1].At.Sub(skippedAt); open >= 15*time.Minute {
		t.Errorf("by the notifier's clock, the incident stayed open for %s, as if events were retrying", open)
	}
}
