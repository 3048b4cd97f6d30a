//go:build full

package consoletest

import (
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestResendTakesTheChosenRowOfABatch(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	e, err := s.admin.Service.Endpoints.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Consumers: []string{"orders"}, Batch: 10, Settings: webhook.Endpoint{URL: "https://example.com", Secrets: []webhook.Secret{{Value: "a long secret"}}},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.admin.Service.Endpoints.Place(t.Context(), &e); err != nil {
		t.Fatal(err)
	}
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed))
	env.Relay(outbox.RelayConfig{})
	ids, sent := map[string]string{}, time.Now() // the events of a batch share its time
	for _, eventType := range []string{"order.placed", "order.paid", "order.shipped"} {
		event := meshtest.Event("orders")
		event.Type = eventType
		ids[eventType] = env.Write(event)[0].Row.ID
		endpoints.Attempts{Mesh: s.admin.Service.Mesh}.Note(e.ID, endpoints.Attempt{EventID: ids[eventType], EventType: eventType, Number: 1, StartedAt: sent, Status: 200, Succeeded: true})
	}
	env.AwaitCount(outbox.StatusDispatched, 3)

	b := newTab(t, s.base, desk)
	b.open("/webhooks/" + e.ID)
	b.press("order.placed")
	b.press("Resend…")
	b.confirm("Resend")
	b.sees("Resending order.")
	for eventType, id := range ids {
		record, _, err := engine.Of(s.admin.Service.Mesh).Ledger.Record(t.Context(), endpoints.SubscriptionOf(e.ID), id)
		if resent := record != nil; err != nil || resent != (eventType == "order.placed") {
			t.Errorf("%s was resent: %t, %v; want only order.placed", eventType, resent, err)
		}
	}
}
