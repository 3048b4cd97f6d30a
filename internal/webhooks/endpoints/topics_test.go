//go:build full

package endpoints_test

import (
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
)

func topicEndpoint(name, url string, types ...string) endpoints.Endpoint {
	return endpoints.Endpoint{Name: name, AllTenants: true, Consumers: []string{endpoints.TopicsConsumer}, Types: types, Settings: settings(url)}
}

// publish returns the id of the event's copy for endpoints.
func (f *fixture) publish(eventType, tenant string) (id string) {
	f.t.Helper()
	const insert = `
		insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, headers)
		values (gen_random_uuid(), $1, 'order', 'O-1', '{}', 'application/json', 't', jsonb_build_object('tenant', $2::text))
		returning mesh.topic_copy_id(id, $3, 0)::text`
	if err := f.Pool.QueryRow(f.t.Context(), insert, eventType, tenant, endpoints.TopicsConsumer).Scan(&id); err != nil {
		f.t.Fatal(err)
	}
	return id
}

func (f *fixture) expectTopics(want ...string) {
	f.t.Helper()
	list, err := subscribers.Open(f.m.JetStream(), f.m.Names).Get(f.t.Context(), endpoints.TopicsConsumer)
	if err != nil || !slices.Equal(list[0].Active(), want) {
		f.t.Fatalf("subscribed to %+v, error %v; want %v", list, err, want)
	}
}

func TestEndpointsShareOneCopyOfAPublishedEvent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.run()
	all, acme := newReceiver(t), newReceiver(t)
	ofTenant := topicEndpoint("acme", acme.URL, "order.placed")
	ofTenant.AllTenants = false
	ofTenant.Tenant = "acme"
	ofTenant.Ordered = true
	for _, e := range []endpoints.Endpoint{topicEndpoint("all", all.URL, "order.placed", "order.paid"), ofTenant} {
		e = f.create(e)
		if err := f.registry.Place(t.Context(), &e); err != nil {
			t.Fatal(err)
		}
	}
	f.publish("order.internal", "acme")
	others, paid, placed := f.publish("order.placed", "other"), f.publish("order.paid", "acme"), f.publish("order.placed", "acme")
	meshtest.Await(t, "the published events", func() bool { return all.has(others) && all.has(paid) && all.has(placed) && acme.has(placed) })
	if acme.has(others) || acme.has(paid) {
		t.Error("acme got another tenant's event or another endpoint's type, want only its own")
	}
	var rows int
	if err := f.Pool.QueryRow(t.Context(), `select count(*) from mesh.outbox`).Scan(&rows); err != nil || rows != 3 {
		t.Errorf("got %d outbox rows, error %v; want one for each of the 3 events that endpoints take", rows, err)
	}
}

func TestTopicsFollowTheEndpoints(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t), newReceiver(t)
	remove := func(e endpoints.Endpoint) {
		t.Helper()
		if _, err := f.registry.Remove(t.Context(), e.ID, 0); err != nil {
			t.Fatal(err)
		}
	}
	f.create(endpoints.Endpoint{Name: "written", Types: []string{"cart.paid"}, Settings: settings(r.URL)})
	first, second := f.create(topicEndpoint("first", r.URL, "order.placed")), f.create(topicEndpoint("second", r.URL, "order.placed"))
	f.expectTopics("order.placed")
	second.Types = []string{"order.paid", "order.placed"}
	if _, err := f.registry.Update(t.Context(), second, "ann"); err != nil {
		t.Fatal(err)
	}
	remove(first)
	f.expectTopics("order.paid", "order.placed")
	remove(second)
	f.expectTopics()

	f.create(topicEndpoint("third", r.URL, "order.placed"))
	f.expectTopics("order.placed")
	id := f.publish("order.placed", "acme")
	f.run()
	meshtest.Await(t, "an event of a type that is taken again", func() bool { return r.has(id) })
}

func TestPublishedTypesMustBeExact(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t), newReceiver(t)
	owner := topicEndpoint("owner", r.URL)
	owner.Owner = true
	for want, e := range map[string]endpoints.Endpoint{
		"name each published type": topicEndpoint("none", r.URL), "without *": topicEndpoint("prefix", r.URL, "order.*"), "jetmesh topics subscribe": owner,
	} {
		if _, err := f.registry.Create(t.Context(), e, "ann"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", e.Name, err, want)
		}
	}
	f.expectTopics()
}
