//go:build full

package admin_test

import (
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestServerThatHasJustStartedCallsNoEndpointEmpty(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := env.NewMesh()
	registry := endpoints.NewRegistry(m)
	e, err := registry.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Owner: true, Consumers: []string{"orders"}, Settings: webhook.Endpoint{URL: "https://acme.example/hook", Signing: new(false)},
	}, "ann")
	if err == nil {
		err = registry.Place(t.Context(), &e)
	}
	if err != nil {
		t.Fatal(err)
	}
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event("orders"))
	meshtest.Await(t, "the event to wait", func() bool {
		state, err := engine.Of(m).Registry.Subscription(t.Context(), endpoints.SubscriptionOf(e.ID))
		return err == nil && state.Durable != nil && state.Durable.Pending == 1
	})
	stopRelay()

	// The lock delays the server's first reading.
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(t.Context())
	if _, err := tx.Exec(t.Context(), `lock table mesh.outbox`); err != nil {
		t.Fatal(err)
	}
	s := serve(t, env)
	isCounted := func() bool {
		counts := as[client.WebhookEndpointList](s, s.token, "GET", "/webhook-endpoints", "", 200).Items[0].Counts
		if counts != nil && counts.Waiting != 1 {
			t.Fatalf("the endpoint has the counts %+v, want one waiting event", counts)
		}
		return counts != nil
	}
	isCounted()
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the counts", isCounted)
}
