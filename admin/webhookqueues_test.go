package admin_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// runQueues runs endpoints. A depth of 0 is the default.
func runQueues(t *testing.T, env *meshtest.Env, m *mesh.Mesh, depth int64) {
	t.Helper()
	if _, err := engine.Of(m).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: depth}, nil); err != nil {
		t.Fatal(err)
	}
	runEndpoints(t, env)
	meshtest.Await(t, "a process that delivers queues", func() bool { list, _ := hookqueue.Of(m).Runners(t.Context()); return len(list) > 0 })
}

func runEndpoints(t *testing.T, env *meshtest.Env) (stop func()) {
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	return env.Run("runner of endpoints", runner.Run)
}

func (c *customer) endpoint(more string) string {
	return `{"name":"acme","url":"` + c.URL + `","secret":"` + hookSecret + `","consumers":["orders"]` + more + `}`
}

func (c *customer) knows(secret string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.secrets = []string{secret}
}

func (c *customer) await(t *testing.T, times int, ids ...string) {
	t.Helper()
	meshtest.Await(t, "the customer to have its events", func() bool { return !slices.ContainsFunc(ids, func(id string) bool { return c.count(id) < times }) })
}

func writeFor(env *meshtest.Env, tenant string) string {
	e := meshtest.Event("orders")
	e.Headers = map[string]string{"tenant": tenant}
	return env.Write(e)[0].Row.ID
}

func TestTenantManagesItsOwnEndpointsAndNothingElse(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	acme, globex, m := newCustomer(t), newCustomer(t), s.admin.Service.Mesh
	runQueues(t, env, m, 0)
	s.offerOrders()
	stored, token, err := s.admin.Service.Tokens.CreateForTenant(t.Context(), "acme", admin.Tenant{Name: "acme", Consumers: []string{"orders"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(stored.ID)
	const hooks = "/webhook-endpoints"
	bearer, from := "Authorization: Bearer "+token, `"from":"2020-01-01T00:00:00Z"`
	own := as[client.WebhookEndpoint](s, s.token, "POST", hooks, acme.endpoint(`,"tenant":"acme","maxRetries":1,"headers":{"X-Key":"s3cr3t"}`), 201)
	foreign := as[client.WebhookEndpoint](s, s.token, "POST", hooks, globex.endpoint(`,"tenant":"globex"`), 201)

	// No event is written while this one exists.
	const public = `{"name":"n","url":"https://hooks.invalid/in","secret":"0123456789"`
	made := as[client.WebhookEndpoint](s, token, "POST", hooks, public+`}`, 201)
	if made.Tenant != "acme" || !slices.Equal(made.Consumers, []string{"orders"}) {
		t.Errorf("made: got %+v; want tenant acme and the consumer orders", made)
	}
	// The tenant may undo its own and an automatic disabling, but not an operator's.
	if _, err := s.admin.Service.EndpointStates.Disable(t.Context(), made.Subscription, endpoints.StateKey, webhook.ChangedBySelf, "it answered 410 Gone"); err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		token, action string
		want          int
	}{
		{token, "enable", 200}, {token, "disable", 200}, {token, "enable", 200},
		{s.token, "disable", 200}, {token, "enable", 403}, {token, "disable", 200}, {token, "enable", 403}, {s.token, "enable", 200},
		{token, "disable", 200}, {s.token, "disable", 200}, {token, "enable", 403},
	} {
		if r := s.ask("POST", base+hooks+"/"+made.Id+"/"+step.action, "", "Authorization: Bearer "+step.token); r.status != step.want {
			t.Fatalf("step %d, %s: %s, want %d", i, step.action, r, step.want)
		}
	}
	as[client.WebhookEndpoint](s, token, "DELETE", hooks+"/"+made.Id, "", 200)
	for field, body := range map[string]string{
		"tenant": public + `,"tenant":"globex"}`, "consumers": public + `,"consumers":["billing"]}`, "owner": public + `,"owner":"orders"}`,
		"transform": public + `,"transform":"data"}`, "concurrency": public + `,"concurrency":100}`, "url": globex.endpoint(""),
		"oauth.tokenUrl": public + `,"oauth":{"tokenUrl":"` + globex.URL + `","clientId":"a","clientSecret":"b"}}`,
	} {
		for method, path := range map[string]string{"POST": hooks, "PUT": hooks + "/" + own.Id} {
			if r := s.ask(method, base+path, body, bearer); r.status != 422 || !r.names(field) {
				t.Fatalf("%s %s: got %s; want status 422, an error for the field %s", method, field, r, field)
			}
		}
	}

	first, theirs := writeFor(env, "acme"), writeFor(env, "globex")
	acme.await(t, 1, first)
	globex.await(t, 1, theirs)
	bodies := map[string]string{"PUT": public + `}`, "POST/rotate": `{"secret":"0123456789"}`, "POST/redeliver": `{"eventId":"` + theirs + `"}`, "POST/replay": `{` + from + `}`}
	for _, op := range s.spec.operations {
		path, body, want := op.example(), "", 403
		if rest, ok := strings.CutPrefix(op.path, base+hooks+"/{id}"); ok {
			path = base + hooks + "/" + foreign.Id + rest
			body = bodies[op.method+rest]
			want = 404
		} else if op.path == base+hooks || op.method == "GET" && (strings.Contains(op.path, "/webhook-") || strings.HasSuffix(op.path, "/me")) {
			continue
		}
		if r := s.ask(op.method, path, body, bearer); r.status != want {
			t.Errorf("%s %s: %s, want %d", op.method, op.path, r, want)
		}
	}
	as[client.Problem](s, token, "POST", hooks+"/"+own.Id+"/redeliver", bodies["POST/redeliver"], 404)
	as[client.Problem](s, token, "GET", "/webhook-deliveries?endpointId="+foreign.Id, "", 404)
	if list := as[client.WebhookEndpointList](s, token, "GET", hooks, "", 200).Items; len(list) != 1 || list[0].Id != own.Id {
		t.Errorf("list: got %+v; want only endpoint %s", list, own.Id)
	}

	// It finds a failure in the log, and retries it.
	acme.knows("another secret")
	failed := writeFor(env, "acme")
	search := func(query string) []client.WebhookAttempt {
		return as[client.WebhookAttemptPage](s, token, "GET", "/webhook-deliveries?"+query, "", 200).Items
	}
	replay := hooks + "/" + own.Id + "/replay"
	meshtest.Await(t, "the dead letter and its log", func() bool {
		return as[client.BatchPreview](s, token, "POST", replay, `{"dryRun":true,"failedOnly":true,`+from+`}`, 200).Count == 1 &&
			len(search("outcome=failed")) == 1 && len(search("")) == 2
	})
	meshtest.Await(t, "operators to see its failure group", func() bool {
		groups := as[client.FailureGroupList](s, s.token, "GET", "/failure-groups", "", 200).Groups
		return len(groups) == 1 && groups[0].Subscription == own.Subscription && groups[0].Exhausted == 1
	})
	for query, want := range map[string]int{
		"status=401": 1, "outcome=succeeded": 1, "eventId=" + first: 1, "eventId=" + theirs: 0, "eventType=x": 0, "to=2020-01-01T00:00:00Z": 0, "from=2020-01-01T00:00:00Z": 2,
	} {
		if got := search(query); len(got) != want {
			t.Errorf("%s: got %+v; want %d deliveries", query, got, want)
		}
	}
	if st := as[client.WebhookStats](s, token, "GET", hooks+"/"+own.Id+"/stats", "", 200); st.SuccessRate != .5 || st.P99Ms <= 0 {
		t.Errorf("stats: got %+v; want a success rate of 0.5 and a positive P99", st)
	}
	all, err := m.JetStream().Stream(t.Context(), m.Names.AttemptsStream())
	if err != nil || all.Purge(t.Context()) != nil { // as if successes had pushed it out
		t.Fatal(err)
	}
	if a := search("outcome=failed")[0]; a.EndpointId != own.Id || a.RequestHeaders["Webhook-Event-Id"] != failed || a.RequestHeaders["X-Key"] != "…" {
		t.Errorf("the failure: got %+v; want endpoint %s, event %s, and X-Key masked", a, own.Id, failed)
	}
	acme.knows(hookSecret)
	for i, body := range []string{`{"failedOnly":true,` + from + `}`, `{` + from + `}`} {
		job := as[client.Job](s, token, "POST", replay, body, 202)
		meshtest.Await(t, "the job and its events", func() bool {
			rec, _, _ := engine.Of(m).Ledger.Record(t.Context(), own.Subscription, failed)
			return rec != nil && rec.Closed() && as[client.Job](s, token, "GET", "/jobs/"+job.Id, "", 200).State == client.JobStateSucceeded
		})
		acme.await(t, i+1, first, failed)
		if job.Total != i+1 {
			t.Errorf("%s: got %+v; want Total %d", body, job, i+1)
		}
	}
	if acme.count(theirs) != 0 || globex.count(theirs) != 1 {
		t.Error("a replay touched another tenant's event")
	}
}
