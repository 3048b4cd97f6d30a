//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// Endpoints are made, read, changed at the version that was seen, tried, disabled, enabled, given a new secret, sent one event again, and
// removed with their queue; all of it is in the audit log, and nobody sees a secret.
//
//test:slow
func TestWebhookEndpoints(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	reach := webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}
	s := serve(t, env, func(cfg *admin.Config) { cfg.Webhooks = reach })
	env.Relay(outbox.RelayConfig{})
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: reach})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("runner of endpoints", runner.Run)
	c, m := newCustomer(t), s.admin.Service.Mesh

	const hooks = base + "/webhook-endpoints"
	var answers []string
	ask := func(method, path, body string, headers ...string) reply {
		t.Helper()
		r := s.ask(method, path, body, headers...)
		answers = append(answers, string(r.body))
		return r
	}
	body := `{"name":"acme","url":"` + c.URL + `/in?token=s3cr3t-t0ken","secret":"` + hookSecret + `","consumers":["orders"],"eventTypes":["order.*"],"headers":{"X-Key":"s3cr3t-k3y"}}`
	for bad, field := range map[string]string{
		strings.Replace(body, "http:", "ftp:", 1):                                          "url",
		strings.Replace(body, `"eventTypes":["order.*"]`, `"eventTypes":["*x"]`, 1):        "eventTypes",
		strings.Replace(body, `"secret":"`+hookSecret+`",`, "", 1):                         "secret",
		strings.Replace(body, `"X-Key"`, `"Host"`, 1):                                      "headers",
		strings.Replace(body, `"name":"acme"`, `"name":"acme","disableAfterSeconds":5`, 1): "disableAfterSeconds",
		strings.Replace(body, `"name":"acme"`, `"name":"acme","surprise":1`, 1):            "surprise",
	} {
		if r := ask("POST", hooks, bad); r.status != 422 || !r.names(field) {
			t.Errorf("%s: got %s; want status 422, an error for the field %s", field, r, field)
		}
	}
	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:webhook-endpoint:view")
	if r := ask("POST", hooks, body, viewer); !r.is(403, "permission_denied") {
		t.Errorf("without the permission: got %s; want 403 permission_denied", r)
	}
	made, again := ask("POST", hooks, body, "Idempotency-Key: hook-1"), ask("POST", hooks, body, "Idempotency-Key: hook-1")
	e := decode[client.WebhookEndpoint](t, made.body)
	if made.status != 201 || string(again.body) != string(made.body) || !e.Enabled || e.Configured || e.UpdatedBy != "root" || e.Url != c.URL+"/…" || len(e.Secrets) != 1 {
		t.Fatalf("%s, again %s; want 201 twice with the same body: an enabled endpoint by root with a masked URL and one secret", made, again)
	}
	path := hooks + "/" + e.Id

	// One event to this endpoint, and to it alone once more.
	order := about("orders", "O-1")
	order.Type = "order.created"
	id := env.Write(order)[0].Row.ID
	// A request is logged after its answer, and the next one must not overtake it.
	delivered := func(times int) bool {
		return c.count(id) == times && len(decode[client.WebhookAttemptPage](t, ask("GET", path+"/deliveries", "").body).Items) == times
	}
	meshtest.Await(t, "the customer to have the event", func() bool { return delivered(1) })
	if r := ask("POST", path+"/redeliver", `{"eventId":"`+id+`","reason":"they lost it"}`); r.status != 200 {
		t.Errorf("redeliver: got %s; want status 200", r)
	}
	meshtest.Await(t, "the customer to have it again", func() bool { return delivered(2) })
	if r := ask("POST", path+"/redeliver", `{"eventId":"0198f0a0-0000-7000-8000-000000000000"}`); !r.is(404, "not_found") {
		t.Errorf("redeliver of nothing: got %s; want 404 not_found", r)
	}
	ping := decode[client.WebhookAttempt](t, ask("POST", path+"/ping", "").body)
	if !ping.Succeeded || ping.Status != 200 || ping.EventType != "webhook.ping" || ping.Answer != "thanks for [secret]" || c.count(ping.EventId) != 1 {
		t.Errorf("ping: got %+v; want one successful webhook.ping with status 200 and the secret masked in the answer", ping)
	}
	meshtest.Await(t, "all three to be listed", func() bool {
		first := decode[client.WebhookAttemptPage](t, ask("GET", path+"/deliveries?limit=2", "", viewer).body)
		if len(first.Items) != 2 || first.NextCursor == "" {
			return false
		}
		rest := decode[client.WebhookAttemptPage](t, ask("GET", path+"/deliveries?limit=2&cursor="+first.NextCursor, "", viewer).body)
		return len(rest.Items) == 1 && rest.NextCursor == "" && rest.Items[0].EventId == id && first.Items[0].EventId == ping.EventId
	})
	if r := ask("GET", path+"/deliveries?cursor=x", ""); !r.is(422, "invalid_cursor") {
		t.Errorf("a wrong cursor: got %s; want 422 invalid_cursor", r)
	}

	// Changed at the version that was seen.
	got := ask("GET", path, "", viewer)
	match := "If-Match: " + got.header.Get("ETag")
	shown := `{"name":"acme gmbh","url":"` + e.Url + `","eventTypes":["order.*"],"headers":{"X-Key":"…"}}`
	if r := ask("PUT", path, shown, match); r.status != 200 || !strings.Contains(string(r.body), "acme gmbh") {
		t.Errorf("changed: got %s; want status 200, a body with \"acme gmbh\"", r)
	}
	for _, r := range []reply{ask("PUT", path, shown, match), ask("DELETE", path, "", match), ask("POST", path+"/disable", "", match), ask("POST", path+"/rotate", `{"secret":"another s3cr3t"}`, match)} {
		if !r.is(412, "precondition_failed") {
			t.Errorf("at an old version: got %s; want 412 precondition_failed", r)
		}
	}
	stored, err := s.admin.Service.Endpoints.Get(t.Context(), e.Id)
	if err != nil || !strings.HasSuffix(stored.Settings.URL, "token=s3cr3t-t0ken") || stored.Settings.Headers["X-Key"] != "s3cr3t-k3y" || stored.Settings.Secrets[0].Value != hookSecret {
		t.Errorf("a secret did not survive: got %v; want the stored URL, header and secret unchanged", err)
	}
	if r := ask("POST", path+"/rotate", `{"secret":"another s3cr3t","overlapSeconds":60}`); r.status != 200 || len(decode[client.WebhookEndpoint](t, r.body).Secrets) != 2 {
		t.Errorf("rotated: got %s; want status 200 and two secrets", r)
	}

	// Disabled, it keeps its events, also those that the stream loses meanwhile.
	off := decode[client.WebhookEndpoint](t, ask("POST", path+"/disable", `{"reason":"their wish"}`).body)
	if off.Enabled || off.EnabledReason != "their wish" || off.EnabledChangedBy != "root" {
		t.Errorf("disabled: got %+v; want Enabled false, EnabledReason \"their wish\", EnabledChangedBy \"root\"", off)
	}
	queue := endpoints.SubscriptionOf(e.Id)
	kept := env.Write(order)[0].Row.ID
	env.AwaitStatus(kept, outbox.StatusDispatched)
	trim(t, m, "orders")
	if r := ask("POST", path+"/enable", ""); r.status != 200 || !decode[client.WebhookEndpoint](t, r.body).Enabled {
		t.Errorf("enabled: got %s; want status 200 and an enabled endpoint", r)
	}
	meshtest.Await(t, "the customer to have what was kept", func() bool { return c.count(kept) >= 1 })

	// One of the settings is known by its state, and can be enabled.
	if _, err := s.admin.Service.EndpointStates.Disable(t.Context(), "webhook", "order.paid", "jetmesh", "it answered 410 Gone"); err != nil {
		t.Fatal(err)
	}
	list := decode[client.WebhookEndpointList](t, ask("GET", hooks, "", viewer).body).Items
	if len(list) != 2 || list[0].Id != e.Id || list[1].Id != "webhook.order.paid" || !list[1].Configured || list[1].Enabled {
		t.Errorf("list: got %+v; want the created endpoint, then the disabled configured endpoint webhook.order.paid", list)
	}
	if r := ask("POST", hooks+"/webhook.order.paid/enable", ""); r.status != 200 || !decode[client.WebhookEndpoint](t, r.body).Enabled {
		t.Errorf("one of the settings: got %s; want status 200 and an enabled endpoint", r)
	}
	for _, r := range []reply{ask("DELETE", hooks+"/webhook.order.paid", ""), ask("GET", hooks+"/webhook.nobody", ""), ask("GET", hooks+"/nobody", "")} {
		if !r.is(404, "not_found") {
			t.Errorf("what is not there: got %s; want 404 not_found", r)
		}
	}

	failed, err := json.Marshal(meshtype.Record{EventID: id, Subscription: queue, Consumer: "orders", Status: meshtype.RecordFailed, Exhausted: true, ErrorCode: "webhook_status"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.JetStream().Publish(t.Context(), "$KV.mesh-failures."+queue+"."+id, failed); err != nil {
		t.Fatal(err)
	}
	hasGroup := func() bool {
		groups := decode[client.FailureGroupList](t, ask("GET", base+"/failure-groups", "").body).Groups
		return slices.ContainsFunc(groups, func(g client.FailureGroup) bool { return g.Subscription == queue })
	}
	meshtest.Await(t, "what failed there to be a group", hasGroup)
	if r := ask("DELETE", path, ""); r.status != 200 {
		t.Errorf("removed: got %s; want status 200", r)
	}
	meshtest.Await(t, "its queue to be removed", func() bool {
		queues, err := hookqueue.Of(m).List(t.Context())
		return err == nil && len(queues) == 0
	})
	// What a process notes of an endpoint that is no more goes, too.
	if _, err := s.admin.Service.EndpointStates.Disable(t.Context(), queue, endpoints.StateKey, webhook.ChangedBySelf, "it answered 410 Gone"); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "its state to be removed", func() bool {
		list, err := s.admin.Service.EndpointStates.All(t.Context())
		return err == nil && !slices.ContainsFunc(list, func(k webhook.Known) bool { return k.Subscription == queue })
	})
	if hasGroup() {
		t.Error("what failed there is still a group")
	}
	if left, err := (endpoints.Attempts{Mesh: m}).List(t.Context(), e.Id, 10, 0); err != nil || len(left) != 0 {
		t.Errorf("%d requests are still kept, %v; want none", len(left), err)
	}
	seen := map[string]bool{}
	for _, entry := range s.audit("").Items {
		seen[entry.Action+" "+string(entry.Outcome)] = true
		text, _ := json.Marshal(entry)
		answers = append(answers, string(text))
	}
	for _, want := range []string{"create", "update", "delete", "enable", "disable", "ping"} {
		if !seen[want+"WebhookEndpoint ok"] {
			t.Errorf("the audit log lacks %s", want)
		}
	}
	if !seen["rotateWebhookSecret ok"] || !seen["redeliverToWebhookEndpoint ok"] || !seen["createWebhookEndpoint refused"] {
		t.Errorf("the audit log has %v; want the rotation, the redelivery and the refused creation", seen)
	}
	for _, text := range answers {
		if strings.Contains(text, "s3cr3t") {
			t.Errorf("a secret is shown: %s", text)
		}
	}
	// Nor does anybody find one who may read tokens and answers to repeated requests.
	err = engine.Documents{Mesh: s.admin.Service.Mesh, Bucket: "mesh-admin"}.All(t.Context(), ">", func(key string, data []byte, _ uint64) {
		if strings.Contains(string(data), "s3cr3t") {
			t.Errorf("a secret stands under %s", key)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// trim removes a consumer's events from the stream, as a relay does once their owner has acked them.
func trim(t *testing.T, m *mesh.Mesh, consumer string) {
	t.Helper()
	events, err := m.Events(t.Context())
	if err == nil {
		err = events.Purge(t.Context(), jetstream.WithPurgeSubject(m.Names.ConsumerFilter(consumer)))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Of an endpoint that takes nothing the overview tells once, not again for each type of events that it has not taken.
func TestEndpointThatTakesNothingIsOneCause(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	reach := webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}
	s := serve(t, env, func(cfg *admin.Config) { cfg.Webhooks = reach })
	env.Relay(outbox.RelayConfig{})
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: reach})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("runner of endpoints", runner.Run)
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	made := s.ask("POST", base+"/webhook-endpoints", `{"name":"acme","url":"`+down.URL+`","secret":"`+hookSecret+`","consumers":["orders"]}`)
	e := decode[client.WebhookEndpoint](t, made.body)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.Write(meshtest.Event("orders"))
	meshtest.Await(t, "the failure to be counted", func() bool {
		groups := decode[client.FailureGroupList](t, s.ask("GET", base+"/failure-groups", "").body).Groups
		return len(groups) == 1 && groups[0].Subscription == e.Subscription && groups[0].Retryable == 1
	})
	if r := s.ask("POST", base+"/webhook-endpoints/"+e.Id+"/disable", `{"reason":"they asked for it"}`); r.status != 200 {
		t.Fatalf("got %v; want status 200", r)
	}
	meshtest.Await(t, "one cause", func() bool {
		causes := decode[client.Overview](t, s.ask("GET", base+"/overview", "").body).Causes
		return len(causes) == 1 && causes[0].Code == client.EndpointDisabled && causes[0].EndpointId == e.Id && causes[0].Subscription == e.Subscription && causes[0].Error == "they asked for it"
	})
}
