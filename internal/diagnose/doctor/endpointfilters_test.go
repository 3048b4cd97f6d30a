//go:build full

package doctor_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

func createEndpoint(t *testing.T, registry endpoints.Registry, e endpoints.Endpoint) (id string) {
	t.Helper()
	e.Name = "partner"
	e.Settings = webhook.Endpoint{URL: "https://partner.invalid/hook", Secrets: []webhook.Secret{{Value: "0123456789abcdef"}}}
	e, err := registry.Create(t.Context(), e, "test")
	if err != nil {
		t.Fatal(err)
	}
	return e.ID
}

func TestFilterThatOnlyResemblesAHeaderIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	p.exec(`select mesh.write('webhook', 'order.placed', 'order', 'O-1', '1', headers => h::jsonb)
		from unnest(array['{"tenant":"acme","region":"eu"}', '{"tenant":"globex","region":"eu,uk"}', '{"tenant":"Globex"}']) h`)
	m, _ := p.subscribers()
	create := func(e endpoints.Endpoint) string {
		return "topics.misspelt " + createEndpoint(t, endpoints.NewRegistry(m), e)
	}
	wrong := map[string]string{
		create(endpoints.Endpoint{Tenant: "Acme"}):                                     "tenant=Acme, but recent events have tenant=acme",
		create(endpoints.Endpoint{Match: map[string]string{"Region": "eu"}}):           "Region=eu, but recent events have region=eu",
		create(endpoints.Endpoint{Match: map[string]string{"region": "EU"}}):           "region=EU, but recent events have region=eu",
		create(endpoints.Endpoint{Match: map[string]string{"region": "us,eu"}}):        "region=us,eu, but recent events have region=eu",
		create(endpoints.Endpoint{Match: map[string]string{"region": "eu,tier=gold"}}): "region=eu,tier=gold, but recent events have region=eu",
	}
	sound := []string{
		create(endpoints.Endpoint{Tenant: "acme", Match: map[string]string{"region": "eu"}}),
		create(endpoints.Endpoint{Tenant: "Globex"}),
		create(endpoints.Endpoint{Match: map[string]string{"region": "eu,uk"}}),
		create(endpoints.Endpoint{Tenant: "quiet"}),
		create(endpoints.Endpoint{Tenant: "Acme", Consumers: []string{"other"}}),
	}
	_, by := examineUntil(t, p.cfg, "a report", func(map[string]doctor.Finding) bool { return true })
	for name, text := range wrong {
		expect(t, by, name, doctor.Warning, text)
	}
	for _, name := range sound {
		if f, found := by[name]; found {
			t.Errorf("got %+v, want no finding", f)
		}
	}
}

func TestLossOfADisabledEndpointIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	m, _ := p.subscribers()
	id := createEndpoint(t, endpoints.NewRegistry(m), endpoints.Endpoint{})
	states, subscription := webhook.NewStates(m), endpoints.SubscriptionOf(id)
	if _, err := states.Disable(t.Context(), subscription, endpoints.StateKey, "test", "maintenance"); err != nil {
		t.Fatal(err)
	}
	if _, err := states.NoteLost(t.Context(), subscription, endpoints.StateKey, time.Now()); err != nil {
		t.Fatal(err)
	}
	findings := doctor.Run(t.Context(), p.cfg).Findings
	for _, text := range []string{"disabled: maintenance", "may have lost"} {
		if !slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Subject == id && strings.Contains(f.Found, text) }) {
			t.Errorf("no finding says %q: %+v", text, findings)
		}
	}
}
