//go:build full

package admin_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestLimitsHoldForConcurrentRequestsToTwoServers(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	servers := []*server{serve(t, env), serve(t, env)}
	s, token := servers[0], tenantToken(t, servers...)

	if got := postAtOnce(servers, 40, token, "/webhook-endpoints", publicEndpoint); got[201] != 20 || got[422] != 20 {
		t.Errorf("40 endpoints at once: got %v; want 20 times 201 and 20 times 422", got)
	}
	own := as[client.WebhookEndpointList](s, token, "GET", "/webhook-endpoints", "", 200).Items
	as[client.WebhookEndpoint](s, token, "DELETE", "/webhook-endpoints/"+own[0].Id, "", 200)
	if got := postAtOnce(servers, 6, token, "/webhook-endpoints", publicEndpoint); got[201] != 1 || got[422] != 5 {
		t.Errorf("6 endpoints for the place of a removed one: %v", got)
	}

	const rule = `{"name":"n","enabled":false,"source":"saga.dead","receivers":[{"kind":"subject"}]}`
	for range 95 {
		as[client.NotificationRule](s, s.token, "POST", "/notification-rules", rule, 201)
	}
	if got := postAtOnce(servers, 20, s.token, "/notification-rules", rule); got[201] != 5 || got[422] != 15 {
		t.Errorf("20 rules beside 95: got %v; want 5 times 201 and 15 times 422", got)
	}
}

func TestTenantDoesNotSeeAnOperatorsNameOrReason(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	token, operator := tenantToken(t, s), s.newToken("alice", "*")
	path := "/webhook-endpoints/" + as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", publicEndpoint, 201).Id
	if e := as[client.WebhookEndpoint](s, token, "POST", path+"/disable", `{"reason":"moving"}`, 200); e.EnabledReason != "moving" || e.EnabledChangedBy != "acme" || e.UpdatedBy != "acme" {
		t.Errorf("the tenant's own change: got %+v; want EnabledReason \"moving\", EnabledChangedBy \"acme\", UpdatedBy \"acme\"", e)
	}
	as[client.WebhookEndpoint](s, operator, "PUT", path, publicEndpoint, 200)
	as[client.WebhookEndpoint](s, operator, "POST", path+"/disable", `{"reason":"suspected fraud"}`, 200)
	if e := as[client.WebhookEndpoint](s, s.token, "GET", path, "", 200); e.EnabledReason != "suspected fraud" || e.EnabledChangedBy != "alice" || e.UpdatedBy != "alice" {
		t.Errorf("an operator sees %+v; want EnabledReason \"suspected fraud\", EnabledChangedBy \"alice\", UpdatedBy \"alice\"", e)
	}
	for _, r := range [][3]string{
		{"GET", path}, {"GET", "/webhook-endpoints"}, {"POST", path + "/disable"}, {"PUT", path, publicEndpoint},
		{"POST", path + "/rotate", `{"secret":"another secret"}`}, {"DELETE", path},
	} {
		got := s.ask(r[0], base+r[1], r[2], "Authorization: Bearer "+token)
		if text := string(got.body); strings.Contains(text, "alice") || strings.Contains(text, "fraud") || !strings.Contains(text, `"enabledChangedBy":"operator"`) {
			t.Errorf("%s %s: got %s; want \"operator\" instead of the operator's name and reason", r[0], r[1], got)
		}
	}
}

func TestEchoedPayloadKeepsHiddenFieldsHidden(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	env.Relay(outbox.RelayConfig{})
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.WriteHeader(http.StatusUnprocessableEntity)
		fmt.Fprintf(w, "rejected %s", body)
	}))
	defer echo.Close()
	// The permission table of the manual says that this token may create an owner.
	token := s.newToken("hooks", "outbox:webhook-endpoint:update")
	e := as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", `{"name":"echo","url":"`+echo.URL+`","secret":"0123456789","owner":"orders"}`, 201)
	runEndpoints(t, env)
	event := meshtest.Event("orders")
	event.Payload = []byte(`{"card":"topsecret","total":5}`)
	id := env.Write(event)[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	for _, path := range []string{"/webhook-endpoints/" + e.Id + "/deliveries", "/events/" + id, "/events", "/trace/" + id, "/dead-letters", "/failure-groups", "/overview"} {
		var r reply
		meshtest.Await(t, "the answer in "+path, func() bool {
			r = s.ask("GET", base+path, "")
			return r.status != 200 || strings.Contains(string(r.body), "rejected")
		})
		if r.status != 200 || strings.Contains(string(r.body), "topsecret") {
			t.Errorf("%s: got %s; want status 200, a body without \"topsecret\"", path, r)
		}
	}
}

func TestTenantTakesOnlyPublishedTypesOfTheCatalog(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	stored, token, err := s.admin.Service.Tokens.CreateForTenant(t.Context(), "both", admin.Tenant{Name: "acme", Consumers: []string{"orders", "webhook-topics"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(stored.ID)
	body := `{"consumers":["webhook-topics"],"eventTypes":["order.placed"],` + publicEndpoint[1:]
	refused := func(token, want string) {
		t.Helper()
		if got := s.ask("POST", base+"/webhook-endpoints", body, "Authorization: Bearer "+token); got.status != 422 || !strings.Contains(string(got.body), want) {
			t.Errorf("got %d %s, want 422 with %q", got.status, got.body, want)
		}
	}
	refused(token, "webhooks types ls")
	as[client.WebhookEventType](s, s.token, "PUT", "/webhook-event-types/order.placed", `{"description":"An order."}`, 200)
	refused(tenantToken(t, s), "must be among [orders]")
	if e := as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", body, 201); e.Tenant != "acme" {
		t.Errorf("got tenant %q, want acme", e.Tenant)
	}
	if e := as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", publicEndpoint, 201); len(e.Consumers) != 1 {
		t.Errorf("got the default consumers %v, want only orders", e.Consumers)
	}
}

func TestEndpointLimitCoversAllTokensOfATenant(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	stored, other, err := s.admin.Service.Tokens.CreateForTenant(t.Context(), "other", admin.Tenant{Name: "acme", Consumers: []string{"fees"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(stored.ID)
	for range 20 {
		as[client.WebhookEndpoint](s, other, "POST", "/webhook-endpoints", publicEndpoint, 201)
	}
	as[client.Problem](s, tenantToken(t, s), "POST", "/webhook-endpoints", publicEndpoint, 422)
}
