//go:build full

package notify_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMissingHandlerAlertsWithoutAFurtherWait(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Source: notify.SourceSubscriptionUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	sub := mesh.Handle(mesh.RawRoute("shipping", "order.paid"), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event("shipping"))

	// The report of a process that met the event 90 s ago.
	missing := []roster.MissingHandler{{Consumer: "shipping", Type: "order.created", Since: time.Now().Add(-90 * time.Second)}}
	report, err := json.Marshal(roster.Process{Instance: "older", SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{{Name: "shipping", MissingHandlers: missing}}})
	if err == nil {
		_, err = m.JetStream().Publish(t.Context(), "$KV.mesh-floors.process.older", report)
	}
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "an alert, while the notifier's clock stands still", func() bool {
		_ = n.Survey(t.Context())
		return len(hook.alerts()) > 0
	})
	if text := hook.alerts()[0].Text(); !strings.Contains(text, "has had no handler for order.created") {
		t.Errorf("the alert says: %s", text)
	}
}
