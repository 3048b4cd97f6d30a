//go:build full

package consoletest

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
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
