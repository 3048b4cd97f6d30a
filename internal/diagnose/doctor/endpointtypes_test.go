//go:build full

package doctor_test

import (
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

func TestEndpointThatMissesAPublishedTypeIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	p.exec(publishedAnHourAgo)
	p.exec(`select mesh.write('written', 'order.placed', 'order', 'O-1', '1')`)
	p.register("subscribed", 0, subscribers.Topic{})
	m, _ := p.subscribers()
	create := func(name, eventType string, consumers ...string) (finding string) {
		e := endpoints.Endpoint{Name: name, Tenant: "acme", Consumers: consumers, Types: []string{eventType}}
		e.Settings = webhook.Endpoint{URL: "https://partner.invalid/hook", Secrets: []webhook.Secret{{Value: "0123456789abcdef"}}}
		e, err := endpoints.NewRegistry(m).Create(t.Context(), e, "test")
		if err != nil {
			t.Fatal(err)
		}
		return "topics.unsubscribed " + e.ID
	}
	deaf := create("deaf", "order.placed")
	sound := []string{
		create("topic", "order.placed", "webhook", endpoints.TopicsConsumer),
		create("written", "order.placed", "webhook", "written"),
		create("subscribed", "order.placed", "subscribed"),
		create("unpublished", "order.paid"),
	}
	_, by := examineUntil(t, p.cfg, "a warning of the endpoint", func(by map[string]doctor.Finding) bool { return by[deaf].Level != "" })
	f := expect(t, by, deaf, doctor.Warning, "endpoint deaf: it gets no published events of order.placed")
	if !strings.Contains(f.Advice, "--topic") {
		t.Errorf("the advice is %q, want --topic", f.Advice)
	}
	for _, name := range sound {
		if f, found := by[name]; found {
			t.Errorf("got %+v, want no finding", f)
		}
	}
}
