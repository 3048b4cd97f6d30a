//go:build full

package consoletest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestEndpointPageEndsASecretNowAndShowsAHalvedBatch(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	registry := s.admin.Service.Endpoints
	e, err := registry.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Settings: webhook.Endpoint{URL: "https://example.com", Secrets: []webhook.Secret{{Value: "the old secret"}}},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	const batch = webhook.BatchIDPrefix + "0123456789abcdef0123456789abcdef"
	endpoints.Attempts{Mesh: s.admin.Service.Mesh}.Note(e.ID, endpoints.Attempt{
		EventID: batch, EventType: webhook.BatchType, Number: 1, StartedAt: time.Now(), Status: 413, Halved: &[]string{"a", "b"},
		Request: &endpoints.Request{Headers: map[string]string{webhook.HeaderEventID: batch}},
	})

	b := newTab(t, s.base, desk)
	b.open("/webhooks/" + e.ID)
	b.press("Rotate secret…")
	b.run(chromedp.WaitVisible(chromedp.CSS("dialog[open] select")))
	eval[bool](b, `(() => {
		const select = document.querySelector('dialog[open] select')
		select.value = '0'
		return select.dispatchEvent(new Event('change', { bubbles: true }))
	})()`)
	b.confirm("Rotate secret")
	b.sees("The old secret has expired")
	if e, err = registry.Get(t.Context(), e.ID); err != nil || len(e.Settings.Secrets) != 1 {
		t.Errorf("the endpoint has %d secrets, want 1: %v", len(e.Settings.Secrets), err)
	}

	b.press(webhook.BatchType)
	b.sees("Batch of 2 events")
	b.sees(batch)
}

func TestTimelineKeepsAnEndpointApartFromAConsumerOfItsName(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	e, err := s.admin.Service.Endpoints.Create(t.Context(), endpoints.Endpoint{
		Name: "fees", Consumers: []string{"fees"}, Settings: webhook.Endpoint{URL: "https://example.com", Secrets: []webhook.Secret{{Value: "a long secret"}}},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("fees", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.Join(errors.New("no tariff"), env.Pool.Ping(ctx)))
	}))
	id := env.AwaitStatus(env.Write(meshtest.Event("fees"))[0].Row.ID, outbox.StatusFailed).ID
	dead, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 1, "")
	if err != nil || len(dead) != 1 {
		t.Fatalf("got %d dead letters, want 1: %v", len(dead), err)
	}
	// The delivery falls between the handler's attempt and its dead letter.
	endpoints.Attempts{Mesh: m}.Note(e.ID, endpoints.Attempt{EventID: id, Number: 1, StartedAt: dead[0].DiedAt.Add(-1), Status: 200, Succeeded: true})

	b := newTab(t, s.base, desk)
	b.await("the delivery and the dead letter", func() bool {
		b.open("/events/" + id)
		b.sees("no tariff")
		b.sees("Sent to NATS")
		return strings.Contains(b.text(), "Delivered to fees") && strings.Contains(b.text(), "dead letter")
	})
	if strings.Contains(b.text(), "Delivered to fees: exhausted") {
		t.Error("the endpoint got the handler's dead letter")
	}
}

//test:slow
func TestEndpointPageDoesNotCallFilteredEventsDelivered(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	e, err := s.admin.Service.Endpoints.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Consumers: []string{"orders"}, Match: map[string]string{"region": "eu"},
		Settings: webhook.Endpoint{URL: s.base, Secrets: []webhook.Secret{{Value: "a long secret"}}},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: s.env.NC, Mesh: mesh.Config{Logger: s.env.Log}})
	if err != nil {
		t.Fatal(err)
	}
	s.env.Run("endpoints", runner.Run)

	b := newTab(t, s.base, desk)
	b.open("/webhooks/" + e.ID)
	b.sees("No deliveries yet")
	b.sees("No events are waiting.")
	b.gone("is accepting events")
}
