//go:build full

package consoletest

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

//test:slow
func TestEndpointPageAsksForTenantsAndOffersTheMissedEvents(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	registry := s.admin.Service.Endpoints
	e, err := registry.Create(t.Context(), endpoints.Endpoint{
		Name: "acme", Settings: webhook.Endpoint{URL: "https://example.com", Secrets: []webhook.Secret{{Value: "a long secret"}}},
	}, "test")
	if err == nil {
		err = s.admin.Service.EndpointStates.ChangeUnsent(t.Context(), endpoints.SubscriptionOf(e.ID), endpoints.StateKey, func(u *webhook.Unsent) bool {
			return u.AddTenant(time.Now().Add(-time.Hour))
		})
	}
	if err != nil {
		t.Fatal(err)
	}

	b := newTab(t, s.base, desk)
	b.open("/webhooks/" + e.ID)
	b.sees("nobody has chosen")
	b.press("Choose tenants…")
	b.run(chromedp.WaitVisible(chromedp.CSS("dialog[open] select")))
	eval[bool](b, `(() => {
		const select = document.querySelector('dialog[open] select')
		select.value = 'all'
		return select.dispatchEvent(new Event('change', { bubbles: true }))
	})()`)
	b.sees("every customer")
	b.confirm("Save changes")
	b.press("Send missed events…")
	b.confirm("Resend events")
	b.gone("was not sent tenants' events")
	if e, err = registry.Get(t.Context(), e.ID); err != nil || !e.AllTenants {
		t.Errorf("got allTenants %t, error %v; want true", e.AllTenants, err)
	}
}
