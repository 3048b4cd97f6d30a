//go:build full

package admin_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A hookedShop sends the events of the consumer orders to endpoints.
type hookedShop struct {
	*server
	m *mesh.Mesh
}

func newHookedShop(t *testing.T) hookedShop {
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	return hookedShop{s, s.admin.Service.Mesh}
}

func (s hookedShop) create(c *customer, more string) (e client.WebhookEndpoint, path string) {
	s.t.Helper()
	e = as[client.WebhookEndpoint](s.server, s.token, "POST", "/webhook-endpoints", c.endpoint(more), 201)
	return e, "/webhook-endpoints/" + e.Id
}

func (s hookedShop) write(eventType, tenant string) string {
	s.t.Helper()
	e := meshtest.Event("orders")
	e.Type = eventType
	if tenant != "" {
		e.Headers = map[string]string{"tenant": tenant}
	}
	return s.env.AwaitStatus(s.env.Write(e)[0].Row.ID, outbox.StatusDispatched).ID
}

// settle waits until each endpoint has been sent, or has left out, every event.
func (s hookedShop) settle() {
	s.t.Helper()
	meshtest.Await(s.t, "endpoints without waiting events", func() bool {
		subs, err := engine.Of(s.m).Registry.Subscriptions(s.t.Context())
		if err != nil || slices.ContainsFunc(subs, func(sub meshtype.SubscriptionState) bool { return sub.Lag() > 0 }) {
			return false
		}
		if !slices.ContainsFunc(subs, func(sub meshtype.SubscriptionState) bool { return endpoints.IsRouter(&sub) }) {
			return true
		}
		if slices.ContainsFunc(subs, func(sub meshtype.SubscriptionState) bool {
			return endpoints.IsRouter(&sub) && !s.hasRouted(sub.Consumers[0])
		}) {
			return false
		}
		depths, err := hookqueue.Of(s.m).Depths(s.t.Context(), "*")
		return err == nil && len(depths.Waiting) == 0
	})
}

// hasRouted reports whether a router's consumer has all its copies, and the router has handled them.
func (s hookedShop) hasRouted(consumer string) (routed bool) {
	const query = `select ($1 = 'webhook-topics' or exists (select from mesh.tap where consumer = $1))
		and not exists (select from mesh.outbox o where o.consumer = $1 and o.status in ('pending', 'dispatching') or ` + taps.Uncopied + `)`
	err := s.env.Pool.QueryRow(s.t.Context(), outbox.DefaultSchema.SQL(query), consumer).Scan(&routed)
	return err == nil && routed
}

// missed returns the level of the endpoint's report of missed events, or "".
func (s hookedShop) missed(path string) string {
	s.t.Helper()
	var e client.WebhookEndpoint
	meshtest.Await(s.t, "the endpoint's health", func() bool {
		e = as[client.WebhookEndpoint](s.server, s.token, "GET", path, "", 200)
		return e.Health != nil
	})
	if e.Health.Conditions != nil {
		for _, c := range *e.Health.Conditions {
			if c.State == "missed" {
				return string(c.Level)
			}
		}
	}
	return ""
}

func (c *customer) gotOnly(t *testing.T, who string, want ...string) {
	t.Helper()
	c.await(t, 1, want...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := slices.Compact(slices.Sorted(slices.Values(c.got))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%s got %v, want %v", who, got, want)
	}
}

func TestEndpointGetsTenantsEventsOnlyAfterAChoice(t *testing.T) {
	t.Parallel()
	s := newHookedShop(t)
	runEndpoints(t, s.env)
	one, all, other := newCustomer(t), newCustomer(t), newCustomer(t)
	const types = `,"eventTypes":["order.placed"]`
	_, onePath := s.create(one, types)
	_, allPath := s.create(all, types)
	_, otherPath := s.create(other, `,"eventTypes":["order.paid"]`)
	plain := s.write("order.placed", "")
	s.settle()
	if level := s.missed(onePath); level != "" {
		t.Errorf("an event without a tenant raised %q", level)
	}

	acme, bolt := s.write("order.placed", "acme"), s.write("order.placed", "bolt")
	s.settle()
	one.gotOnly(t, "an endpoint without a choice", plain)
	as[client.WebhookEndpoint](s.server, s.token, "POST", onePath+"/enable", "", 200)
	if s.missed(onePath) != "attention" || s.missed(otherPath) != "" {
		t.Fatalf("got the levels %q and, for another type, %q; want attention and none", s.missed(onePath), s.missed(otherPath))
	}
	meshtest.Await(t, "the overview to ask for a choice", func() bool {
		return slices.ContainsFunc(as[client.Overview](s.server, s.token, "GET", "/overview", "", 200).Causes, func(c client.Cause) bool {
			return c.NeedsPerson && strings.Contains(c.Remedy, "--all-tenants")
		})
	})
	as[client.Problem](s.server, s.token, "POST", onePath+"/redeliver", `{"eventId":"`+bolt+`"}`, 409)
	as[client.Problem](s.server, s.token, "POST", onePath+"/replay", `{"from":"2020-01-01","missedOnly":true}`, 409)
	if p := as[client.BatchPreview](s.server, s.token, "POST", onePath+"/replay", `{"from":"2020-01-01","dryRun":true}`, 200); p.Total != 1 {
		t.Errorf("a resend would send %d events, want the one without a tenant", p.Total)
	}

	for path, body := range map[string]string{onePath: one.endpoint(types + `,"tenant":"acme"`), allPath: all.endpoint(types + `,"allTenants":true`)} {
		e := as[client.WebhookEndpoint](s.server, s.token, "PUT", path, body, 200)
		if level := s.missed(path); level != "notice" || !strings.Contains(fmt.Sprint(e.Warnings), "--missed") {
			t.Errorf("after the choice: level %q, warnings %q; want a notice, and the command", level, e.Warnings)
		}
		as[client.Job](s.server, s.token, "POST", path+"/replay", `{"missedOnly":true,"from":"`+e.Unsent.TenantsSince.Format(time.RFC3339)+`"}`, 202)
		meshtest.Await(t, "the resend to end the report", func() bool { return s.missed(path) == "" })
	}
	one.gotOnly(t, "acme", plain, acme)
	all.gotOnly(t, "the endpoint of all tenants", plain, acme, bolt)
	if n := all.count(plain); n != 1 {
		t.Errorf("the event that was not missed came %d times", n)
	}

	if e := as[client.WebhookEndpoint](s.server, s.token, "PUT", allPath, all.endpoint(types), 200); !e.AllTenants {
		t.Error("an update without a choice has undone the choice")
	}
	for _, more := range []string{`,"allTenants":true`, `,"tenant":"bolt"`} {
		as[client.Problem](s.server, s.token, "PUT", onePath, one.endpoint(more), 422)
	}
	as[client.Problem](s.server, s.token, "POST", "/webhook-endpoints", one.endpoint(`,"allTenants":true,"tenant":"acme"`), 422)
}

func TestOwnerGetsAllTenants(t *testing.T) {
	t.Parallel()
	s, c := newHookedShop(t), newCustomer(t)
	runEndpoints(t, s.env)
	made := as[client.WebhookEndpoint](s.server, s.token, "POST", "/webhook-endpoints", `{"name":"n","owner":"billing","url":"`+c.URL+`","secret":"`+hookSecret+`"}`, 201)
	e := meshtest.Event("billing")
	e.Headers = map[string]string{"tenant": "acme"}
	c.await(t, 1, s.env.Write(e)[0].Row.ID)
	if !made.AllTenants {
		t.Error("the owner does not show that it gets all tenants")
	}
}

func TestTenantGetsOnlyTypesThatAreNamedOrInTheCatalog(t *testing.T) {
	t.Parallel()
	s := newHookedShop(t)
	runEndpoints(t, s.env)
	stored, token, err := s.admin.Service.Tokens.CreateForTenant(t.Context(), "acme", admin.Tenant{Name: "acme", Consumers: []string{"orders"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(stored.ID)
	prefix, named := newCustomer(t), newCustomer(t)
	made, prefixPath := s.create(prefix, `,"tenant":"acme","eventTypes":["order.*"]`)
	e, namedPath := s.create(named, `,"tenant":"acme","eventTypes":["order.paid"]`)
	if !strings.Contains(fmt.Sprint(made.Warnings), "gets no events yet") || strings.Contains(fmt.Sprint(e.Warnings), "gets no events yet") {
		t.Errorf("got the warnings %q and %q; want one for the prefix alone", made.Warnings, e.Warnings)
	}
	byTenant := func(method, path, more string, status int) {
		t.Helper()
		body := `{"name":"acme","url":"` + e.Url + `/…"` + more + `}`
		if method == "POST" {
			body = strings.TrimSuffix(publicEndpoint, "}") + more + "}"
		}
		as[map[string]any](s.server, token, method, path, strings.Replace(body, "/…/…", "/…", 1), status)
	}
	byTenant("POST", "/webhook-endpoints", `,"eventTypes":["order.scored"]`, 422)
	byTenant("POST", "/webhook-endpoints", `,"allTenants":true`, 422)
	byTenant("PUT", namedPath, `,"eventTypes":["order.paid","order.scored"]`, 422)
	byTenant("PUT", namedPath, `,"eventTypes":["*"]`, 200)

	internal := s.write("order.scored", "acme")
	s.settle()
	if s.missed(prefixPath) != "attention" || s.missed(namedPath) != "" {
		t.Errorf("got the levels %q and %q; want attention only for the endpoint that can get nothing", s.missed(prefixPath), s.missed(namedPath))
	}
	as[client.WebhookEventType](s.server, s.token, "PUT", "/webhook-event-types/order.placed", `{"description":"An order."}`, 200)
	placed, paid := s.write("order.placed", "acme"), s.write("order.paid", "acme")
	s.write("order.placed", "bolt")
	s.settle()

	for _, path := range []string{prefixPath, namedPath} {
		as[client.Problem](s.server, token, "POST", path+"/redeliver", `{"eventId":"`+internal+`"}`, 404)
		as[client.Problem](s.server, s.token, "POST", path+"/redeliver", `{"eventId":"`+internal+`"}`, 409)
		for _, read := range []string{path, path + "/deliveries", "/webhook-endpoints", "/webhook-event-types"} {
			if r := s.ask("GET", base+read, "", "Authorization: Bearer "+token); r.status != 200 || strings.Contains(string(r.body), "scored") {
				t.Errorf("the tenant reads in %s: %s", read, r)
			}
		}
	}
	if p := as[client.BatchPreview](s.server, token, "POST", prefixPath+"/replay", `{"from":"2020-01-01","dryRun":true}`, 200); p.Total != 1 {
		t.Errorf("the tenant's resend would send %d events, want 1", p.Total)
	}
	if err := s.admin.Service.Operator.Redeliver(t.Context(), made.Subscription, internal, operator.Action{By: "ann"}); err != nil { // it knows no filter
		t.Fatal(err)
	}
	s.settle()
	prefix.gotOnly(t, "the endpoint with a prefix", placed)
	named.gotOnly(t, "the endpoint with a named type", placed, paid)

	as[client.WebhookEndpoint](s.server, s.token, "POST", prefixPath+"/enable", "", 200)
	s.write("order.scored", "acme")
	s.settle()
	if level := s.missed(prefixPath); level != "" {
		t.Errorf("an internal event raised %q", level)
	}

	// Saving another setting does not name the types that the tenant took from the catalog.
	byTenant("PUT", namedPath, `,"eventTypes":["order.placed"]`, 200)
	e = as[client.WebhookEndpoint](s.server, s.token, "PUT", namedPath, named.endpoint(`,"eventTypes":["order.placed"],"concurrency":2`), 200)
	if !slices.Equal(e.NamedTypes, []string{"order.paid"}) {
		t.Errorf("got the named types %v, want order.paid", e.NamedTypes)
	}
	as[client.WebhookEventType](s.server, s.token, "DELETE", "/webhook-event-types/order.placed", "", 200)
	as[client.Problem](s.server, token, "POST", namedPath+"/redeliver", `{"eventId":"`+placed+`"}`, 404)
}

// upgrade makes the events so far those from before tenants always travelled.
func (s hookedShop) upgrade() {
	runStatements(s.t, s.env, `update mesh.schema_addition set applied_at = now() where version >= 50`)
}

// storeWithoutChoice rewrites an endpoint in the stored form that has neither allTenants nor named.
func (s hookedShop) storeWithoutChoice(id string, types ...string) {
	s.t.Helper()
	bucket := engine.Documents{Mesh: s.m, Bucket: s.m.Names.WebhooksBucket()}
	data, revision, _, err := bucket.Get(s.t.Context(), "endpoint."+id)
	if err != nil {
		s.t.Fatal(err)
	}
	document := decode[map[string]any](s.t, data)
	fields, inEnvelope := document["v2"].(map[string]any)
	if !inEnvelope {
		fields = document
	}
	delete(fields, "allTenants")
	delete(fields, "named")
	fields["types"] = types
	if data, err = json.Marshal(document); err == nil {
		_, err = bucket.Put(s.t.Context(), "endpoint."+id, data, revision, 0)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestStoredEndpointsKeepWhatTheyGet(t *testing.T) {
	t.Parallel()
	s := newHookedShop(t)
	all, named, prefix := newCustomer(t), newCustomer(t), newCustomer(t)
	ofAll, allPath := s.create(all, `,"allTenants":true`)
	ofNamed, _ := s.create(named, `,"tenant":"acme","eventTypes":["order.refunded"]`)
	ofPrefix, prefixPath := s.create(prefix, `,"tenant":"acme","eventTypes":["order.placed"]`)

	// One type is only in the outbox, and the other only in the delivery log.
	stop := runEndpoints(t, s.env)
	first := s.write("order.placed", "acme")
	s.settle()
	stop()
	s.upgrade()
	log := endpoints.Attempts{Mesh: s.m}
	if err := log.Forget(t.Context(), ofPrefix.Id); err != nil {
		t.Fatal(err)
	}
	log.Note(ofPrefix.Id, endpoints.Attempt{EventType: "order.paid", StartedAt: time.Now(), Succeeded: true})
	log.Note(ofPrefix.Id, endpoints.Attempt{EventType: endpoints.PingType, StartedAt: time.Now().Add(time.Hour), Succeeded: true})
	meshtest.Await(t, "the log", func() bool { st, _ := log.Stats(t.Context(), ofPrefix.Id); return st.Attempts >= 2 })

	s.storeWithoutChoice(ofAll.Id)
	s.storeWithoutChoice(ofNamed.Id, "order.refunded")
	internal := s.write("order.scored", "acme")
	s.storeWithoutChoice(ofPrefix.Id, "order.*")
	placed, paid, refunded := s.write("order.placed", "acme"), s.write("order.paid", "acme"), s.write("order.refunded", "acme")
	runEndpoints(t, s.env)
	named.gotOnly(t, "the endpoint that names a type", refunded)
	s.admin.LookAtEndpoints(t.Context())
	s.settle()

	all.gotOnly(t, "the endpoint without a tenant", first, internal, placed, paid, refunded)
	prefix.gotOnly(t, "the endpoint with a prefix", first, placed, paid)
	if e := as[client.WebhookEndpoint](s.server, s.token, "GET", allPath, "", 200); !e.AllTenants || s.missed(allPath) != "" {
		t.Errorf("got allTenants %t and the level %q, want true and none", e.AllTenants, s.missed(allPath))
	}
	e := as[client.WebhookEndpoint](s.server, s.token, "GET", prefixPath, "", 200)
	if !slices.Equal(e.NamedTypes, []string{"order.paid", "order.placed"}) || s.missed(prefixPath) != "notice" || len(e.Unsent.Types) != 2 {
		t.Errorf("got the named types %v, and %+v; want the two received, and a notice of the two others", e.NamedTypes, e.Unsent)
	}
}
