//go:build full

package webhook_test

import (
	"context"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestConsumerOfAServiceIsRefused(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(
		mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }),
		webhook.Subscription(webhook.Config{Consumer: "partners", Endpoint: endpoint(newReceiver(t, nil).URL)}))
	for _, w := range env.Write(meshtest.Event("orders"), meshtest.Event("partners")) {
		env.AwaitStatus(w.Row.ID, outbox.StatusDispatched)
	}
	for consumer, refused := range map[string]bool{"orders": true, "partners": false, "unused": false} {
		err := webhook.Config{Consumer: consumer}.CheckConsumer(t.Context(), m)
		if refused != (err != nil) || refused && !strings.Contains(err.Error(), "webhooks create --subscriber orders") {
			t.Errorf("%s: CheckConsumer = %v, want a refusal with a remedy: %v", consumer, err, refused)
		}
	}
}
