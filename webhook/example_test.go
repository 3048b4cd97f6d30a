package webhook_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/exampletest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// Events of the consumer webhook go to a partner, who checks who sent them. Here the event is published by hand, as a relay does; a service
// writes it with package outbox.
func Example() {
	const secret = "of both sides, and of nobody else"
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := webhook.Verify(r, secret)
		if err != nil {
			http.Error(w, err.Error(), webhook.Status(err))
			return
		}
		fmt.Printf("%s: %s\n", r.Header.Get("Webhook-Event-Type"), body)
	}))
	defer partner.Close()

	m, stop := exampletest.Mesh() // on a connection to NATS
	defer stop()
	ctx, done := context.WithCancel(context.Background())
	m.Handle(webhook.Subscription(webhook.Config{
		Endpoint: webhook.Endpoint{
			URL: partner.URL, Secrets: []webhook.Secret{{Value: secret}},
			AllowedHosts: []string{"127.0.0.1"}, // else public addresses alone are reached
		},
		Mesh: m,
		Observe: func(a *webhook.Attempt) {
			fmt.Println("answered", a.Status)
			done() // Run acks this event, then returns
		},
	}))
	e := mesh.Event{ID: "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e", Consumer: "webhook", Type: "order.created",
		AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"total":12}`)}
	if _, err := m.JetStream().PublishMsg(ctx, e.Message(m.Names.EventSubject(e.Consumer, e.Type), e.MsgID())); err != nil {
		log.Fatal(err)
	}
	if err := engine.Of(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// order.created: {"total":12}
	// answered 200
}
