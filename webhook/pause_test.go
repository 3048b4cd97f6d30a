//go:build full

package webhook_test

import (
	"net/http"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// The second event's handler has started, and waits for the endpoint's only slot.
func TestPauseHoldsARequestThatWaitsForItsEndpoint(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	came, answer := make(chan struct{}, 2), make(chan struct{})
	r := newReceiver(t, func(_ http.ResponseWriter, req *http.Request, _ int) {
		came <- struct{}{}
		select {
		case <-answer:
		case <-t.Context().Done():
		}
	})
	to := endpoint(r.URL)
	to.Concurrency = 1
	to.RequestTimeout = time.Minute
	env.Write(meshtest.Event("webhook"), meshtest.Event("webhook"))
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(webhook.Subscription(webhook.Config{Endpoint: to}))
	meshtest.Await(t, "both events to be taken", func() bool {
		s, err := engine.Of(m).Registry.Subscription(t.Context(), "webhook")
		return err == nil && s.Durable != nil && s.Durable.AckPending == 2 && len(came) == 1
	})
	if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "webhook", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second) // within which a pause reaches every process
	close(answer)
	env.AwaitCount(outbox.StatusDispatched, 1)
	time.Sleep(200 * time.Millisecond)
	if len(came) > 1 {
		t.Fatal("a request was sent during the pause")
	}
	if _, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "webhook"); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 2)
}
