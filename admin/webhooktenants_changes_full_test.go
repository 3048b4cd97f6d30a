//go:build full

package admin_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func TestTenantDoesNotSeeWhatItsEndpointGotOfOthers(t *testing.T) {
	t.Parallel()
	s, c := newHookedShop(t), newCustomer(t)
	runEndpoints(t, s.env)
	stored, token, err := s.admin.Service.Tokens.CreateForTenant(t.Context(), "acme", admin.Tenant{Name: "acme", Consumers: []string{"orders"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(stored.ID)
	c.knows("another secret, so that each request fails")
	const settings = `,"eventTypes":["order.placed"],"maxRetries":1`
	_, path := s.create(c, settings+`,"allTenants":true`)
	exhausted := func(token string) int {
		return as[client.BatchPreview](s.server, token, "POST", path+"/replay", `{"from":"2020-01-01","failedOnly":true,"dryRun":true}`, 200).Total
	}
	logged := func(token, path string) (ids []string) {
		for _, a := range as[client.WebhookAttemptPage](s.server, token, "GET", path, "", 200).Items {
			ids = append(ids, a.EventId)
		}
		return slices.Compact(ids)
	}
	bolt := s.write("order.placed", "bolt")
	meshtest.Await(t, "bolt's event to fail", func() bool { return exhausted(s.token) == 1 })
	as[client.WebhookEndpoint](s.server, s.token, "PUT", path, c.endpoint(settings+`,"tenant":"acme"`), 200)
	meshtest.Await(t, "a request that the tenant sees", func() bool { // a sender may not know of the change yet
		s.write("order.placed", "acme")
		s.settle()
		return slices.ContainsFunc(logged(token, path+"/deliveries"), func(id string) bool { return id != bolt })
	})

	for _, read := range []string{path + "/deliveries", "/webhook-deliveries", "/webhook-deliveries?outcome=failed"} {
		if slices.Contains(logged(token, read), bolt) {
			t.Errorf("acme sees bolt's event in %s", read)
		}
	}
	if !slices.Contains(logged(s.token, path+"/deliveries"), bolt) {
		t.Error("the operator does not see bolt's event")
	}
	attempts := func(token string) int {
		return as[client.WebhookStats](s.server, token, "GET", path+"/stats", "", 200).Attempts
	}
	meshtest.Await(t, "acme to count only its own", func() bool {
		return exhausted(token) > 0 && exhausted(token) == exhausted(s.token)-1 && attempts(token) < attempts(s.token)
	})
}

func TestOperatorsFilterNamesAndUnnamesTypes(t *testing.T) {
	t.Parallel()
	s, c := newHookedShop(t), newCustomer(t)
	e, path := s.create(c, `,"tenant":"acme","eventTypes":["order.placed"]`)
	update := func(more string, want ...string) {
		t.Helper()
		if got := as[client.WebhookEndpoint](s.server, s.token, "PUT", path, c.endpoint(more), 200).NamedTypes; !slices.Equal(got, want) {
			t.Errorf("after %s: got the named types %v, want %v", more, got, want)
		}
	}
	s.write("order.placed", "acme")
	s.upgrade()
	s.write("order.scored", "acme")
	s.storeWithoutChoice(e.Id, "order.*")
	if r := s.ask("POST", base+path+"/replay", `{"from":"2020-01-01","dryRun":true}`); r.status != 409 && !strings.Contains(string(r.body), `"total":1`) {
		t.Errorf("got %s, want a refusal, or the received event if the types are stored already", r)
	}
	s.admin.LookAtEndpoints(t.Context()) // the delivery log is empty

	update(`,"eventTypes":["order.paid"]`, "order.paid", "order.placed")
	update(`,"eventTypes":["order.*","order.scored"]`, "order.placed", "order.scored")
	update(`,"eventTypes":["order.*"]`, "order.placed")
}

func TestTypeThatLeavesTheCatalogIsReportedAndCanBeNamed(t *testing.T) {
	t.Parallel()
	s, c := newHookedShop(t), newCustomer(t)
	runEndpoints(t, s.env)
	made, path := s.create(c, `,"tenant":"acme","eventTypes":["order.paid"]`)
	as[client.WebhookEventType](s.server, s.token, "PUT", "/webhook-event-types/order.placed", `{"description":"An order."}`, 200)
	e, err := s.admin.Service.Endpoints.Get(t.Context(), made.Id)
	if err == nil {
		e.ByTenant = true
		e.Types = []string{"order.paid", "order.placed"}
		_, err = s.admin.Service.Endpoints.Update(t.Context(), e, "acme")
	}
	if err != nil {
		t.Fatal(err)
	}
	as[client.WebhookEventType](s.server, s.token, "DELETE", "/webhook-event-types/order.placed", "", 200)
	meshtest.Await(t, "a notice of the type", func() bool {
		s.write("order.placed", "acme")
		s.settle()
		return s.missed(path) == "notice"
	})
	as[client.WebhookEndpoint](s.server, s.token, "PUT", path, c.endpoint(`,"eventTypes":["order.paid","order.placed"],"nameTypes":true`), 200)
	c.await(t, 1, s.write("order.placed", "acme"))
}

func TestEndpointThatCanGetNoTypeAsksAgainAfterADismissal(t *testing.T) {
	t.Parallel()
	s := newHookedShop(t)
	runEndpoints(t, s.env)
	_, path := s.create(newCustomer(t), `,"tenant":"acme"`)
	for i := range 2 {
		s.write("order.placed", "acme")
		s.settle()
		if level := s.missed(path); level != "attention" {
			t.Errorf("event %d: got the level %q, want attention", i, level)
		}
		as[client.WebhookEndpoint](s.server, s.token, "POST", path+"/enable", "", 200)
	}
}

func TestMissedEventsAreReportedUntilEveryOutboxHasResentThem(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	s, c := hookedShop{servers[0], servers[0].admin.Service.Mesh}, newCustomer(t)
	s.env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	runEndpoints(t, s.env)
	made, path := s.create(c, "")
	scheduled := meshtest.Event("orders")
	scheduled.ID = "01500000-0000-7000" + uuid.NewString()[18:] // of 2015
	scheduled.Headers = map[string]string{"tenant": "acme"}
	s.env.Write(scheduled)
	meshtest.Await(t, "the report", func() bool { return s.missed(path) == "attention" })
	since := as[client.WebhookEndpoint](s.server, s.token, "PUT", path, c.endpoint(`,"allTenants":true`), 200).Unsent.TenantsSince
	if made.CreatedAt.Sub(since) > time.Minute {
		t.Errorf("the endpoint of %v has missed events since %v", made.CreatedAt, since)
	}

	resend := func(in *server) (notes string) {
		j := as[client.Job](in, s.token, "POST", path+"/replay", `{"missedOnly":true,"from":"`+since.Format(time.RFC3339)+`"}`, 202)
		in.awaitJob(s.token, j.Id, func(j client.Job) bool { return !j.FinishedAt.IsZero() })
		return fmt.Sprint(j.Notes)
	}
	if notes := resend(servers[0]); strings.Contains(notes, "purged") || s.missed(path) != "notice" {
		t.Errorf("after one outbox: got the notes %s and the level %q, want none and a notice", notes, s.missed(path))
	}
	c.await(t, 1, scheduled.ID)
	runStatements(t, servers[1].env, `update mesh.meta set purged_written = jsonb_build_object('orders', now())`)
	if notes := resend(servers[1]); !strings.Contains(notes, "purged") || s.missed(path) != "" {
		t.Errorf("after both: got the notes %s and the level %q, want a note of the purge and no level", notes, s.missed(path))
	}
}

//test:slow
func TestEndpointThatMissesATenantsEventAlerts(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		p.serve(p.Pool)
		p.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
		settings := webhook.Endpoint{URL: "https://hooks.invalid/", Secrets: []webhook.Secret{{Value: hookSecret}}}
		p.check(endpoints.NewRegistry(p.NewMesh()).Create(t.Context(), endpoints.Endpoint{Name: "acme", Consumers: []string{"orders"}, Settings: settings}, "ann"))
		runEndpoints(t, p.Env)
		e := meshtest.Event("orders")
		e.Headers = map[string]string{"tenant": "acme"}
		p.Write(e)
		time.Sleep(alertDelay)
		p.expectAlerts("endpoint acme…nobody has chosen…--all-tenants")
		p.expectConditions("endpoint_missed")
	})
}
